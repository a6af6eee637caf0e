apiVersion: 1
providers:
  - {name: Troupe, folder: Troupe, type: file, options: {path: /etc/troupe-dashboards}}
