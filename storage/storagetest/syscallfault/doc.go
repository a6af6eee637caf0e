// Package syscallfault has system calls of another process fail, each when and as a test says. The kernel
// asks the test before it does a [Call] on a file (seccomp's notifications, Linux 5.19 or newer),
// so the program is the real one, nothing has to be installed, and the test counts the calls of all
// threads in one order.
//
// The process begins as the test binary, which must import this package, and becomes the command.
package syscallfault
