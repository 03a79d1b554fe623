apiVersion: v2
name: replisome
description: A fleet of Replisome, which replicates topics between Kafka clusters
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.27.0-0"
keywords: [kafka, replication, mirrormaker]
