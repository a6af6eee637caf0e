// Package measure provides timing and resource usage helpers for package steady.
package measure
