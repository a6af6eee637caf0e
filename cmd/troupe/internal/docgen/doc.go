// Package docgen tells the whole command line at once: as a tree for programs, and as pages for
// man.
package docgen
