//go:build !linux

package cases

import "os"

// syncWriteFlags are the open flags for synchronous, durable writes.
const syncWriteFlags = os.O_SYNC
