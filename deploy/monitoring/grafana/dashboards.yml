# Loads the files of deploy/monitoring/dashboards from this folder.
apiVersion: 1
providers:
  - name: replisome
    folder: Replisome
    type: file
    options:
      path: /etc/grafana/dashboards/replisome
