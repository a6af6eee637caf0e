// Package hooks gives the troupe command, troupetest and tests access to the parts of a broker that
// package broker does not expose. It is not a supported API.
package hooks
