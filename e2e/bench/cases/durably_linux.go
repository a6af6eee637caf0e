package cases

import "syscall"

// durably is the cheapest way to open a file whose writes are durable when they return.
const durably = syscall.O_DIRECT | syscall.O_DSYNC
