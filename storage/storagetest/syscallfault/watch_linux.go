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

// Call is a system call that a watched process is about to make on a file.
type Call struct {
	Name string // as manuals have it
	Path string // of the file; the new one if it is renamed
}

// Answer decides about a call: 0 has the kernel make it, and any other error is its result. It is
// asked about one call after the other.
type Answer func(Call) unix.Errno

// ErrUnwatched tells that the kernel does not ask about the calls of a process here.
var ErrUnwatched = errors.New("system calls cannot be watched here")

// Start starts a command, and asks about each of its calls on files.
func Start(cmd *exec.Cmd, answer Answer) error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pair[0])
	theirs := os.NewFile(uintptr(pair[1]), "calls")
	defer theirs.Close()
	if cmd.Env == nil {
		cmd.Env = os.Environ()
	}
	cmd.Env = append(cmd.Env, socketName+"="+strconv.Itoa(3+len(cmd.ExtraFiles)))
	cmd.ExtraFiles = append(cmd.ExtraFiles, theirs)
	cmd.Args[0] = cmd.Path
	if cmd.Path, err = os.Executable(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	_ = theirs.Close()
	listener, err := receive(pair[0])
	if err != nil {
		_ = cmd.Process.Kill()
		return errors.Join(ErrUnwatched, err, cmd.Wait())
	}
	go func() {
		defer unix.Close(listener)
		for ask(listener, answer) {
		}
	}()
	return nil
}

// receive returns the descriptor that the process hands over.
func receive(socket int) (int, error) {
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

// question is the kernel's struct seccomp_notif, reply is its struct seccomp_notif_resp.
type (
	question struct {
		id      uint64
		thread  uint32
		flags   uint32
		number  int32
		machine uint32
		at      uint64
		args    [6]uint64
	}
	reply struct {
		id     uint64
		result int64
		err    int32
		flags  uint32
	}
)

// ask has one call decided; false if the process is gone.
func ask(listener int, answer Answer) bool {
	ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
	if _, err := unix.Poll(ready, -1); err != nil {
		return errors.Is(err, unix.EINTR)
	}
	if ready[0].Revents&unix.POLLIN == 0 {
		return false
	}
	var q question
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&q))); errno != 0 {
		return errno == unix.ENOENT || errno == unix.EINTR // a signal came before
	}
	r := reply{id: q.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	if path := watched[int(q.number)].path(&q); strings.HasPrefix(path, "/") {
		if errno := answer(Call{watched[int(q.number)].name, path}); errno != 0 {
			r.err, r.flags = -int32(errno), 0
		}
	}
	// whoever asked may be gone
	_, _, _ = unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&r)))
	return true
}

// watched are the calls that are asked about, and how to tell on which file they are.
var watched = map[int]struct {
	name string
	path func(*question) string
}{
	unix.SYS_OPENAT:     {"open", named(1)},
	unix.SYS_UNLINKAT:   {"unlink", named(1)},
	unix.SYS_MKDIRAT:    {"mkdir", named(1)},
	unix.SYS_RENAMEAT:   {"rename", named(3)},
	unix.SYS_FTRUNCATE:  {"ftruncate", opened(0)},
	unix.SYS_FALLOCATE:  {"fallocate", opened(0)},
	unix.SYS_FSYNC:      {"fsync", opened(0)},
	unix.SYS_FDATASYNC:  {"fdatasync", opened(0)},
	unix.SYS_WRITE:      {"write", opened(0)},
	unix.SYS_PWRITE64:   {"pwrite", opened(0)},
	unix.SYS_READ:       {"read", opened(0)},
	unix.SYS_PREAD64:    {"pread", opened(0)},
	unix.SYS_GETDENTS64: {"getdents", opened(0)},
	unix.SYS_MMAP:       {"mmap", opened(4)},
	unix.SYS_MSYNC:      {"msync", mapped},
	unix.SYS_MUNMAP:     {"munmap", mapped},
}

// named returns the path that an argument points to.
func named(arg int) func(*question) string {
	return func(q *question) string {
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

// opened returns the path of a descriptor.
func opened(arg int) func(*question) string {
	return func(q *question) string {
		if int32(q.args[arg]) < 0 {
			return ""
		}
		path, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", q.thread, int32(q.args[arg])))
		return path
	}
}

// mapped returns the path of the file that is mapped where the first argument says.
func mapped(q *question) string {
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
