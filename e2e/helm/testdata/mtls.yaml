# Switches to node ports and client certificates from existing Secrets.
security: SSL
sasl: {secretName: ""}
cli: {secretName: client}
certManager: {enabled: false}
tls: {secretName: orders-troupe-tls}
peerTLS: {secretName: orders-troupe-peer-tls}
superUsers: [User:admin, User:CN=client]
settings: {ssl.client.auth: required}
external: {type: NodePort, loadBalancerSourceRanges: []}
