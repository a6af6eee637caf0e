// Package helm tests the Helm chart against a real Kubernetes control plane, with pods emulated as
// processes (ADR 32). Run it as root with ./task e2e:helm.
package helm
