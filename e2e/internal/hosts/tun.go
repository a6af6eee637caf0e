//go:build linux

package hosts

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// transmitQueue is the number of packets that an interface retains while the test process waits for
// a CPU. The default of 500 would turn such a wait into packet loss.
const transmitQueue = 10_000

// openTUN creates a TUN interface in the calling thread's namespace.
func openTUN(name string, addr netip.Prefix) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("/dev/net/tun: %w", err)
	}

	if err := errors.Join(attachTUN(fd, name), configureInterface(name, addr), routeWithCubic(name, addr)); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("interface %s: %w", name, err)
	}
	return os.NewFile(uintptr(fd), name), nil // non-blocking, so Close interrupts Read
}

// attachTUN creates the interface with segmentation offload, so that one system call forwards up to
// 64 KiB. See packet.
func attachTUN(fd int, name string) error {
	ifr, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}

	ifr.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, ifr); err != nil {
		return err
	}
	return unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4)
}

func configureInterface(name string, addr netip.Prefix) error {
	allOnes := netip.AddrFrom4([4]byte{255, 255, 255, 255})
	mask := netip.PrefixFrom(allOnes, addr.Bits()).Masked().Addr()

	return errors.Join(
		interfaceIoctl(name, unix.SIOCSIFADDR, func(r *unix.Ifreq) error {
			return r.SetInet4Addr(addr.Addr().AsSlice())
		}),
		interfaceIoctl(name, unix.SIOCSIFNETMASK, func(r *unix.Ifreq) error { return r.SetInet4Addr(mask.AsSlice()) }),
		interfaceIoctl(name, unix.SIOCSIFMTU, func(r *unix.Ifreq) error {
			r.SetUint32(mtu)
			return nil
		}),
		interfaceIoctl(name, unix.SIOCSIFTXQLEN, func(r *unix.Ifreq) error {
			r.SetUint32(transmitQueue)
			return nil
		}),
		setInterfaceUp(name),
	)
}

func setInterfaceUp(name string) error {
	return interfaceIoctl(name, unix.SIOCSIFFLAGS, func(r *unix.Ifreq) error {
		r.SetUint16(unix.IFF_UP | unix.IFF_RUNNING)
		return nil
	})
}

// interfaceIoctl performs an ioctl on the named interface.
func interfaceIoctl(name string, request uint, fill func(*unix.Ifreq) error) error {
	s, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(s)

	ifr, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	if err := fill(ifr); err != nil {
		return err
	}

	if err := unix.IoctlIfreq(s, request, ifr); err != nil {
		return fmt.Errorf("ioctl %#x: %w", request, err)
	}
	return nil
}
