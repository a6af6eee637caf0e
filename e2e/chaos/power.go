//go:build linux

package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// powerLossStats counts control file outcomes, which verify that power cuts are effective.
type powerLossStats struct {
	losses int // disk power cuts
	lost   int // unsynced control files lost
}

// check logs the counts and fails the test if no power cut discarded unsynced data.
func (s powerLossStats) check(t testing.TB) {
	t.Helper()
	if s.losses > 0 {
		t.Logf("%d disk power cuts: all synced control files survived, %d unsynced control files were lost",
			s.losses, s.lost)
	}
	if s.losses > 0 && s.lost == 0 {
		t.Errorf("test is inconclusive: %d disk power cuts discarded no unsynced file", s.losses)
	}
}

// applyPowerLoss cuts or restores the power of nodes. It disconnects the network first, because a
// sync in progress during the cut may falsely succeed, and the resulting acknowledgement must not
// leave the host.
func (r *Run) applyPowerLoss(f *Fault, phase faultPhase) {
	r.t.Helper()

	if phase == phaseEnd {
		r.restorePower(f)
		return
	}

	for _, n := range f.Nodes {
		if r.downCount[n] == 0 {
			r.node(n).ExpectCrash() // the disk failure may terminate it before SIGKILL
		}
		if r.powerOffCount[n] == 0 && !r.lab.Host(n).Disk.IsFrozen() {
			r.writeControlFiles(n)
		}
	}

	r.applyNetworkFault(f, phaseBegin)

	for _, n := range f.Nodes {
		r.powerOffCount[n]++
		if r.powerOffCount[n] == 1 {
			r.must(fmt.Sprintf("cut the power of node %d", n), r.lab.Host(n).Disk.CutPower())
		}
		r.thaw(n) // only after the cut, so that the stalled writes are lost
	}

	for _, n := range f.Nodes {
		r.downCount[n]++
		if r.downCount[n] == 1 {
			r.node(n).Crash()
		}
	}
}

func (r *Run) restorePower(f *Fault) {
	r.t.Helper()

	for _, n := range f.Nodes {
		r.powerOffCount[n]--
		if r.powerOffCount[n] > 0 {
			continue
		}

		disk := r.lab.Host(n).Disk
		r.must(fmt.Sprintf("mount the disk of node %d", n), disk.Restore())
		if r.diskFullCount[n] == 0 {
			r.must(fmt.Sprintf("release disk space on node %d", n), disk.RemoveFiller())
		}

		lost, err := checkControlFiles(disk.Dir)
		r.must(fmt.Sprintf("check control files on node %d", n), err)
		r.power.losses++
		if lost {
			r.power.lost++
		}
	}

	r.applyNetworkFault(f, phaseEnd)
	for _, n := range f.Nodes {
		r.releaseNode(n)
	}
}

var controlContent = bytes.Repeat([]byte("0123456789abcdef"), 1<<14)

func (r *Run) writeControlFiles(n int) {
	r.t.Helper()
	r.must(fmt.Sprintf("write control files on node %d", n), writeControlFiles(r.lab.Host(n).Disk.Dir))
}

// writeControlFiles writes one synced and one unsynced file.
func writeControlFiles(dir string) error {
	_ = os.Remove(filepath.Join(dir, "unsynced")) // left by the previous power cut
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "synced"), controlContent, 0o600),
		syncFile(filepath.Join(dir, "synced")), syncFile(dir),
		os.WriteFile(filepath.Join(dir, "unsynced"), controlContent, 0o600),
	)
}

// checkControlFiles reports whether the unsynced file was lost. It returns an error if the synced
// file was lost.
func checkControlFiles(dir string) (lost bool, err error) {
	synced, err := os.ReadFile(filepath.Join(dir, "synced"))
	if err != nil || !bytes.Equal(synced, controlContent) {
		return false, fmt.Errorf("synced file did not survive the power cut (got %d bytes, want %d): %w",
			len(synced), len(controlContent), err)
	}

	unsynced, _ := os.ReadFile(filepath.Join(dir, "unsynced"))
	return !bytes.Equal(unsynced, controlContent), nil
}

func syncFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
