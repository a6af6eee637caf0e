// Package panics keeps a panic on a broker's goroutine from terminating the process, which may be an
// application that embeds the broker. Library code starts every goroutine through this package or
// through the node's actors.Runtime; e2e/archtest enforces this.
//
// A recovered panic becomes an *Error. The state of the component is then unknown, so the owner must
// stop it. The package is under storage because that is the lowest layer with goroutines.
package panics
