// Package syscallfault injects file system call failures into a child process. It uses seccomp user
// notifications (Linux 5.19 or later), so the program is unmodified, no tools are required, and the
// test sees each [Call] of all threads in a single order.
//
// The child starts as the test binary, which must import this package, and then executes the
// command.
package syscallfault
