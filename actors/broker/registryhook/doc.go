// Package registryhook adds the schema registry to a broker. It is separate from packages broker
// and hooks, so that applications without a registry do not compile it.
package registryhook
