// Package explain looks for what is wrong, and says what to do about it: a group that is behind, a
// partition that is stuck, a node that does not answer. Top shows what moves.
package explain
