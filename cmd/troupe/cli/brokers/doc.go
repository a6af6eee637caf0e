// Package brokers implements `troupe broker`, which shows brokers, disk usage, API versions and
// feature levels, and sends raw Kafka requests.
package brokers
