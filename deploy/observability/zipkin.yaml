# Extends collector.yaml to send traces to the Zipkin server at ZIPKIN_URL, such as http://127.0.0.1:9411.
exporters:
  zipkin:
    endpoint: '${env:ZIPKIN_URL}/api/v2/spans'
service:
  pipelines:
    traces: {exporters: [zipkin]}
