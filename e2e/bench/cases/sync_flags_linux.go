package cases

import "syscall"

// syncWriteFlags are the cheapest open flags for synchronous, durable writes.
const syncWriteFlags = syscall.O_DIRECT | syscall.O_DSYNC
