// Package groups is what the command line does with groups of all kinds: who is in them, how far
// they have read and how far they are behind, and to have them read from somewhere else.
package groups
