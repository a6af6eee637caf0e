//go:build linux

package hosts

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// Lab is a set of hosts and the network that connects them to each other and to the test process.
type Lab struct {
	Network *Network
	Hosts   []*Host // by number, from 1

	options Options
	dir     string
	subnet  netip.Prefix
}

// Options configures a Lab.
type Options struct {
	Hosts int
	Disk  int64  // disk size per host in bytes; 0 disables disks
	FS    string // ext4 (default) or xfs
	Dir   string // directory for disk images; defaults to os.TempDir

	// Sites maps hosts to sites, so that several hosts share a Path. By default, each host is alone
	// in the site with its own number.
	Sites map[int]int
	// TCPBuffer is the maximum size of each host's TCP buffers in bytes; 0 retains the kernel's
	// limits. With Linux's default of 4 MiB, a connection sends at most 400 Mbit/s at a round trip
	// of 70 ms.
	TCPBuffer int
}

// Host is an emulated machine in a Lab.
type Host struct {
	Number int
	Disk   *Disk // nil if disks are disabled

	addr  netip.Addr
	netns *namespace
}

// clientsByte is the last byte of this process's address among the hosts.
const clientsByte = 254

func hostOf(last byte) int {
	if last == clientsByte {
		return Clients
	}
	return int(last)
}

// New creates a Lab that is destroyed at test cleanup.
func New(t testing.TB, o Options) *Lab {
	t.Helper()

	removeStaleDisks()
	l := &Lab{Network: newNetwork(o.Sites), options: o}
	t.Cleanup(func() {
		if err := l.close(t.Failed()); err != nil {
			t.Errorf("remove hosts: %v", err)
		}
		if t.Failed() && o.Disk > 0 {
			t.Logf("images of the disks are in %s", l.dir)
		}
	})

	if err := l.build(o); err != nil {
		t.Fatalf("create the hosts and their network: %v", err)
	}
	return l
}

func (l *Lab) build(o Options) (err error) {
	if l.dir, err = os.MkdirTemp(o.Dir, fmt.Sprintf("%s%d-", dirPrefix, os.Getpid())); err != nil {
		return err
	}
	if l.subnet, err = freeSubnet(); err != nil {
		return err
	}

	name := fmt.Sprintf("troupe%d", l.subnet.Addr().As4()[2])
	clientsAddr := netip.PrefixFrom(l.addrWithLastByte(clientsByte), l.subnet.Bits())
	tun, err := openTUN(name, clientsAddr)
	if err != nil {
		return err
	}
	l.Network.attachHost(Clients, tun)

	for i := range o.Hosts {
		if err := l.addHost(i+1, o); err != nil {
			return fmt.Errorf("host %d: %w", i+1, err)
		}
	}
	return nil
}

// Add creates a host with the next number.
func (l *Lab) Add(t testing.TB) *Host {
	t.Helper()
	number := len(l.Hosts) + 1
	if err := l.addHost(number, l.options); err != nil {
		t.Fatalf("create host %d: %v", number, err)
	}
	return l.Host(number)
}

func (l *Lab) addHost(number int, o Options) error {
	// Add the host before its resources exist, so that close releases them even if a later step
	// fails.
	h := &Host{Number: number, addr: l.addrWithLastByte(byte(number))}
	l.Hosts = append(l.Hosts, h)

	space, err := newNamespace()
	if err != nil {
		return err
	}
	h.netns = space

	err = space.do(func() error {
		tun, err := openTUN("eth0", netip.PrefixFrom(h.addr, l.subnet.Bits()))
		if err != nil {
			return err
		}

		l.Network.attachHost(number, tun)
		return setTCPBuffer(o.TCPBuffer)
	})

	if err == nil && o.Disk > 0 {
		h.Disk, err = newDisk(filepath.Join(l.dir, fmt.Sprintf("disk%d", number)), o.FS, o.Disk)
	}
	return err
}

func (l *Lab) addrWithLastByte(last byte) netip.Addr {
	a := l.subnet.Addr().As4()
	a[3] = last
	return netip.AddrFrom4(a)
}

// Host returns the host with the given 1-based number.
func (l *Lab) Host(number int) *Host { return l.Hosts[number-1] }

// close destroys the hosts. Disk images are retained if the test failed.
func (l *Lab) close(failed bool) error {
	errs := []error{l.Network.close()}
	for _, h := range l.Hosts {
		if h.netns != nil {
			h.netns.close()
		}
		if h.Disk != nil {
			errs = append(errs, h.Disk.close())
		}
	}

	if !failed {
		errs = append(errs, os.RemoveAll(l.dir))
	}
	return errors.Join(errs...)
}

// IP is the host's address.
func (h *Host) IP() string { return h.addr.String() }

// Do runs f in the host's network namespace, which its child processes and sockets inherit.
func (h *Host) Do(f func() error) error { return h.netns.do(f) }

// EnforcePermissions makes file permissions apply to the processes that the host starts from now
// on, although they run as root.
func (h *Host) EnforcePermissions() error {
	return h.Do(func() error { // The capability bounding set belongs to the host's thread.
		return errors.Join(
			unix.Prctl(unix.PR_CAPBSET_DROP, unix.CAP_DAC_OVERRIDE, 0, 0, 0),
			unix.Prctl(unix.PR_CAPBSET_DROP, unix.CAP_DAC_READ_SEARCH, 0, 0, 0))
	})
}

// Data returns a data directory on the host's disk, or fallback if it has no disk.
func (h *Host) Data(fallback string) string {
	if h.Disk == nil {
		return fallback
	}
	return filepath.Join(h.Disk.Dir, "data")
}

// freeSubnet selects an unused /24 in 198.18.0.0/16, which is reserved for network testing.
func freeSubnet() (netip.Prefix, error) {
	taken := map[byte]bool{}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return netip.Prefix{}, err
	}
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() && p.Addr().As4()[0] == 198 {
			taken[p.Addr().As4()[2]] = true
		}
	}

	for range 1000 {
		if third := byte(rand.IntN(256)); !taken[third] {
			return netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 18, third, 0}), 24), nil
		}
	}
	return netip.Prefix{}, errors.New("no free subnet in 198.18.0.0/16; check for leftover hosts")
}
