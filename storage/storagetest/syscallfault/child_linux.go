package syscallfault

import (
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"
)

// socketEnv runs the test binary as the child and specifies the socket descriptor on which to send
// the seccomp listener.
const socketEnv = "TROUPE_SYSCALL_SOCKET"

func init() {
	socket, err := strconv.Atoi(os.Getenv(socketEnv))
	if err != nil {
		return
	}

	_ = os.Unsetenv(socketEnv)
	fmt.Fprintln(os.Stderr, "execute with system call interception:", execWithFilter(socket))
	os.Exit(3)
}

// execWithFilter installs the filter on this thread and executes os.Args, whose threads all inherit
// it. It returns only on failure.
func execWithFilter(socket int) error {
	runtime.LockOSThread()
	path, err := exec.LookPath(os.Args[0])
	if err != nil {
		return err
	}

	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	if err := installFilter(socket); err != 0 {
		return fmt.Errorf("seccomp: %w", err)
	}

	unix.CloseOnExec(socket)
	return unix.Exec(path, os.Args, os.Environ())
}

// installFilter enables notifications and sends the listener descriptor on socket. No other system
// call, even for memory allocation, may occur in between, because the parent cannot respond yet.
func installFilter(socket int) unix.Errno {
	code := buildFilter()
	p := unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}

	rights := unix.UnixRights(0)
	message := unix.Msghdr{Iov: &unix.Iovec{Base: new(byte)}, Control: &rights[0]}
	message.Iov.SetLen(1)
	message.SetIovlen(1)
	message.SetControllen(len(rights))

	// A signal must not restart a call whose notification was already received.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	listener, _, errno := unix.RawSyscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags,
		uintptr(unsafe.Pointer(&p)))
	if errno != 0 {
		return errno
	}

	binary.NativeEndian.PutUint32(rights[unix.CmsgLen(0):], uint32(listener))
	_, _, errno = unix.RawSyscall(unix.SYS_SENDMSG, uintptr(socket), uintptr(unsafe.Pointer(&message)), 0)
	return errno
}

// buildFilter returns a BPF program that notifies for the intercepted calls and allows all other
// calls.
func buildFilter() []unix.SockFilter {
	const syscallNumberOffset = 0 // in struct seccomp_data
	p := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: syscallNumberOffset}}

	// Each match jumps over the remaining comparisons and the instruction that allows the call.
	left := len(interceptedCalls)
	for number := range interceptedCalls {
		p = append(p, unix.SockFilter{
			Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(number), Jt: uint8(left),
		})
		left--
	}
	return append(p,
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
	)
}
