# Replaces apache/kafka without access to a registry, with the same jars, start-up class, paths, user and KAFKA_…
# variables. deploy/local-images.sh builds it. The build context contains this directory, and the jars in libs/.
ARG BASE_IMAGE
FROM ${BASE_IMAGE}
RUN useradd --uid 1000 --create-home --shell /bin/bash appuser \
 && install -d -o appuser /var/lib/kafka/data /mnt/shared/config /opt/kafka/config /etc/kafka/docker
COPY libs/ /opt/kafka/libs/
COPY log4j2.yaml tools-log4j2.yaml /etc/kafka/docker/
COPY run /etc/kafka/docker/run
COPY tool /opt/kafka/bin/
RUN cd /opt/kafka/bin && for name in topics console-producer console-consumer get-offsets consumer-groups configs; \
    do ln -s tool "kafka-$name.sh"; done
ENV CLUSTER_ID=5L6g3nShT-eMCtK--X86sw
VOLUME ["/var/lib/kafka/data", "/mnt/shared/config"]
EXPOSE 9092
USER 1000
CMD ["/etc/kafka/docker/run"]
