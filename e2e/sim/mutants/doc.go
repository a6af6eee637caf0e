// Package mutants defines deliberate bugs that the simulator must detect.
//
// Each mutant is a set of patches to production code. [Build] compiles all of them into one test
// binary without modifying the source tree, and [EnvVar] enables one mutant at run time.
package mutants
