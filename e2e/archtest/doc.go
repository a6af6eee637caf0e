// Package archtest checks Troupe's architectural rules by parsing the repository: import layering,
// determinism, locking, authorization, portability and documentation references. General-purpose
// checks and restrictions on third-party imports are configured in .golangci.yml.
package archtest
