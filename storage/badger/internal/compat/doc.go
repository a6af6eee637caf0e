// Package compat contains all access to Badger's private state: unexported fields (fields.go), the
// MANIFEST sync hook (hook.go) and the text of log messages (messages.go). Code that parses or
// erases Badger's files also depends on its version, but is part of the store.
//
// Badger's compatibility promise covers none of these, and an application that embeds Troupe can
// select a different Badger version. [Check] must therefore succeed before a caller uses any other
// function. Importing the package is safe with any version: initialization records a mismatch as an
// error and leaves Badger unmodified.
//
// defects_test.go reproduces the Badger defects that the store works around. ADR 9 describes the
// defects, their workarounds and the procedure for upgrading Badger.
package compat
