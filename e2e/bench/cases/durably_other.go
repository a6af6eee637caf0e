//go:build !linux

package cases

import "os"

// durably opens a file whose writes are durable when they return.
const durably = os.O_SYNC
