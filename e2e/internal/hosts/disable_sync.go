//go:build linux

package hosts

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// syncSyscalls lists the system calls that flush data to disk.
var syncSyscalls = []uint32{
	unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_MSYNC, unix.SYS_SYNC_FILE_RANGE, unix.SYS_SYNCFS, unix.SYS_SYNC,
}

// DisableSync permanently turns sync system calls into successful no-ops for processes later
// started on the host. A power failure then loses acknowledged writes, which a valid durability
// test must detect.
func (h *Host) DisableSync() error {
	// Load the system call number.
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: 0}}

	// Jt is the number of instructions to skip. A match skips the remaining comparisons and the
	// instruction that allows the call.
	for i, call := range syncSyscalls {
		filter = append(filter, unix.SockFilter{
			Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K,
			K:    call,
			Jt:   uint8(len(syncSyscalls) - i),
		})
	}
	filter = append(filter,
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		// Skip the call and return errno 0.
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO},
	)

	return h.Do(func() error { // processes inherit the filter of the thread that starts them
		program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
		err := unix.Prctl(unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)), 0, 0)
		if err != nil {
			return fmt.Errorf("install seccomp filter: %w", err)
		}
		return nil
	})
}
