// Package logqueue separates logging from log output, so that a blocked standard error or a slow
// application handler cannot block an actor. A full queue drops and counts its oldest records (ADR 29).
package logqueue
