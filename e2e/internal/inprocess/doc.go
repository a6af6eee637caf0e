// Package inprocess adapts package troupetest to Troupe's own test suites.
//
// The clients of troupetest retry like an application's clients, because its users test how their
// code handles failures. Troupe's suites instead need clients that outlast any election.
package inprocess
