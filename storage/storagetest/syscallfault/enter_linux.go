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

// socketName tells the test binary that it is to become a watched process, and by which descriptor
// to hand over the kernel's questions.
const socketName = "TROUPE_CALLS_SOCKET"

func init() {
	socket, err := strconv.Atoi(os.Getenv(socketName))
	if err != nil {
		return
	}
	_ = os.Unsetenv(socketName)
	fmt.Fprintln(os.Stderr, "become a watched process:", enter(socket))
	os.Exit(3)
}

// enter has the kernel ask about this thread, and becomes the command that the arguments name, in
// which all threads are asked about. It returns only if that fails.
func enter(socket int) error {
	runtime.LockOSThread()
	path, err := exec.LookPath(os.Args[0])
	if err != nil {
		return err
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	if err := filter(socket); err != 0 {
		return fmt.Errorf("seccomp: %w", err)
	}
	unix.CloseOnExec(socket)
	return unix.Exec(path, os.Args, os.Environ())
}

// filter begins the questions, and sends the descriptor that they come by. Nobody answers before
// that, so nothing in between may call the kernel, not even for memory.
func filter(socket int) unix.Errno {
	code := program()
	p := unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
	rights := unix.UnixRights(0)
	message := unix.Msghdr{Iov: &unix.Iovec{Base: new(byte)}, Control: &rights[0]}
	message.Iov.SetLen(1)
	message.SetIovlen(1)
	message.SetControllen(len(rights))
	// a signal must not have the kernel begin a call anew that was asked about
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	listener, _, errno := unix.RawSyscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&p)))
	if errno != 0 {
		return errno
	}
	binary.NativeEndian.PutUint32(rights[unix.CmsgLen(0):], uint32(listener))
	_, _, errno = unix.RawSyscall(unix.SYS_SENDMSG, uintptr(socket), uintptr(unsafe.Pointer(&message)), 0)
	return errno
}

// program returns the filter: the kernel asks about the calls that are watched, and does all
// others.
func program() []unix.SockFilter {
	const numberOfCall = 0 // in struct seccomp_data
	p := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: numberOfCall}}
	left := len(watched)
	for number := range watched {
		p = append(p, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(number), Jt: uint8(left)})
		left--
	}
	return append(p,
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
	)
}
