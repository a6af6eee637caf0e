package syscallfault

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Call is an intercepted system call on a file.
type Call struct {
	Name string // as in the man pages
	Path string // for rename, the destination
	// Direct is true for an open with O_DIRECT, and for a pwrite to a descriptor with that flag.
	Direct bool
}

// Handler returns 0 to let a call proceed, or the errno with which it fails. Calls to it are
// serialized.
type Handler func(Call) unix.Errno

// ErrUnsupported indicates that seccomp user notifications are unavailable.
var ErrUnsupported = errors.New("system call interception is not supported on this system")

// Start starts cmd and passes each of its intercepted calls to handler.
func Start(cmd *exec.Cmd, handler Handler) error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pair[0])
	childSocket := os.NewFile(uintptr(pair[1]), "calls")
	defer childSocket.Close()

	if cmd.Env == nil {
		cmd.Env = os.Environ()
	}

	// The child's extra files follow its three standard descriptors.
	cmd.Env = append(cmd.Env, socketEnv+"="+strconv.Itoa(3+len(cmd.ExtraFiles)))
	cmd.ExtraFiles = append(cmd.ExtraFiles, childSocket)
	cmd.Args[0] = cmd.Path
	if cmd.Path, err = os.Executable(); err != nil {
		return err
	}

	if err := cmd.Start(); err != nil {
		return err
	}

	// Without the parent's copy of the child's socket, the receive ends if the child exits before
	// it sends the listener.
	_ = childSocket.Close()
	listener, err := receiveListener(pair[0])
	if err != nil {
		_ = cmd.Process.Kill()
		return errors.Join(ErrUnsupported, err, cmd.Wait())
	}

	go func() {
		defer unix.Close(listener)
		for handleNotification(listener, handler) {
		}
	}()
	return nil
}

// receiveListener receives the seccomp listener descriptor from the child.
func receiveListener(socket int) (int, error) {
	rights := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := unix.Recvmsg(socket, make([]byte, 1), rights, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return 0, err
	}

	messages, err := unix.ParseSocketControlMessage(rights[:n])
	if err != nil || len(messages) != 1 {
		return 0, errors.Join(errors.New("the process sent no descriptor"), err)
	}
	all, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, err
	}
	return all[0], nil
}

// notification is the kernel's struct seccomp_notif, and notificationResponse is struct
// seccomp_notif_resp.
type (
	notification struct {
		id                 uint64
		thread             uint32
		flags              uint32
		number             int32
		arch               uint32
		instructionPointer uint64
		args               [6]uint64
	}
	notificationResponse struct {
		id     uint64
		result int64
		err    int32
		flags  uint32
	}
)

// handleNotification handles one intercepted call. It returns false when the child has exited.
func handleNotification(listener int, handler Handler) bool {
	ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
	if _, err := unix.Poll(ready, -1); err != nil {
		return errors.Is(err, unix.EINTR)
	}
	if ready[0].Revents&unix.POLLIN == 0 {
		return false
	}

	var q notification
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV,
		uintptr(unsafe.Pointer(&q))); errno != 0 {
		return errno == unix.ENOENT || errno == unix.EINTR // interrupted by a signal
	}

	r := notificationResponse{id: q.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	if path := interceptedCalls[int(q.number)].path(&q); strings.HasPrefix(path, "/") {
		call := Call{Name: interceptedCalls[int(q.number)].name, Path: path, Direct: isDirect(&q)}
		if errno := handler(call); errno != 0 {
			r.err = -int32(errno)
			r.flags = 0
		}
	}

	// The calling thread may have exited.
	_, _, _ = unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND,
		uintptr(unsafe.Pointer(&r)))
	return true
}

// isDirect returns the value of Call.Direct.
func isDirect(q *notification) bool {
	switch q.number {
	case unix.SYS_OPENAT:
		return q.args[2]&unix.O_DIRECT != 0
	case unix.SYS_PWRITE64, unix.SYS_PWRITEV:
		return descriptorFlags(q.thread, int32(q.args[0]))&unix.O_DIRECT != 0
	}
	return false
}

// descriptorFlags returns the flags of a thread's open file, or 0 if they are unknown.
func descriptorFlags(thread uint32, fd int32) uint64 {
	info, _ := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%d", thread, fd))
	for line := range strings.Lines(string(info)) {
		if octal, ok := strings.CutPrefix(line, "flags:"); ok {
			flags, _ := strconv.ParseUint(strings.TrimSpace(octal), 8, 64)
			return flags
		}
	}
	return 0
}

// interceptedCalls maps system call numbers to their names and path resolvers.
var interceptedCalls = map[int]struct {
	name string
	path func(*notification) string
}{
	unix.SYS_OPENAT:     {"open", pathFromString(1)},
	unix.SYS_UNLINKAT:   {"unlink", pathFromString(1)},
	unix.SYS_MKDIRAT:    {"mkdir", pathFromString(1)},
	unix.SYS_RENAMEAT:   {"rename", pathFromString(3)},
	unix.SYS_FTRUNCATE:  {"ftruncate", pathFromDescriptor(0)},
	unix.SYS_FALLOCATE:  {"fallocate", pathFromDescriptor(0)},
	unix.SYS_FSYNC:      {"fsync", pathFromDescriptor(0)},
	unix.SYS_FDATASYNC:  {"fdatasync", pathFromDescriptor(0)},
	unix.SYS_WRITE:      {"write", pathFromDescriptor(0)},
	unix.SYS_PWRITEV:    {"pwrite", pathFromDescriptor(0)},
	unix.SYS_PWRITE64:   {"pwrite", pathFromDescriptor(0)},
	unix.SYS_READ:       {"read", pathFromDescriptor(0)},
	unix.SYS_PREAD64:    {"pread", pathFromDescriptor(0)},
	unix.SYS_GETDENTS64: {"getdents", pathFromDescriptor(0)},
	unix.SYS_MMAP:       {"mmap", pathFromDescriptor(4)},
	unix.SYS_MSYNC:      {"msync", pathFromMapping},
	unix.SYS_MUNMAP:     {"munmap", pathFromMapping},
}

// pathFromString returns a resolver that reads the path string in argument arg.
func pathFromString(arg int) func(*notification) string {
	return func(q *notification) string {
		memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", q.thread))
		if err != nil {
			return ""
		}
		defer memory.Close()

		b := make([]byte, unix.PathMax)
		n, _ := memory.ReadAt(b, int64(q.args[arg]))
		path, _, _ := bytes.Cut(b[:n], []byte{0})
		return string(path)
	}
}

// pathFromDescriptor returns a resolver for the file descriptor in argument arg.
func pathFromDescriptor(arg int) func(*notification) string {
	return func(q *notification) string {
		if int32(q.args[arg]) < 0 {
			return ""
		}
		path, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", q.thread, int32(q.args[arg])))
		return path
	}
}

// pathFromMapping returns the path of the file mapped at the address in the first argument.
func pathFromMapping(q *notification) string {
	maps, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", q.thread))
	for line := range strings.Lines(string(maps)) {
		var from, to uint64
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err == nil && from <= q.args[0] && q.args[0] < to {
			if at := strings.IndexByte(line, '/'); at >= 0 {
				return strings.TrimSpace(line[at:])
			}
		}
	}
	return ""
}
