// Package security tests authentication, TLS, ACLs and quotas on every listener type, using real
// clients and simulated attacks against in-process brokers. The kafka subdirectory compares
// authorization with Apache Kafka.
package security
