// Package kubernetes implements the Helm chart's safety checks that use the Kubernetes API
// (ADR 32).
package kubernetes
