// Package quickstart does what the README tells somebody who has nothing yet, word for word and in an
// empty home: it installs Troupe, and gets a first message in each language with the clients of the
// day. It says how long each took, and runs by `task e2e:newcomer`.
package quickstart
