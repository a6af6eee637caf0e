// Package startup defines the defaults and startup checks of a node. Package broker applies them to
// every broker. The troupe command also uses them to document and validate its configuration.
package startup
