package membership

import (
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

func runStart(number, id, version uint64) storage.RunStart {
	return storage.RunStart{Run: storage.Run{Incarnation: 7, Number: number, ID: id, DurableVersion: version}}
}

// recordOf returns the record of a peer that has seen the last run of history at a version.
func recordOf(version uint64, history ...storage.RunStart) runRecord {
	latest := history[len(history)-1].Run
	latest.DurableVersion = version
	return runRecord{Latest: latest, History: history}
}

func TestFindFork(t *testing.T) {
	first, second, third := runStart(1, 10, 0), runStart(2, 20, 100), runStart(3, 30, 200)
	known := recordOf(200, first, second)

	for _, c := range []struct {
		name     string
		other    runRecord
		isForked bool
	}{
		{"same run", recordOf(150, first, second), false},
		{"earlier run", recordOf(100, first), false},
		{"later run", recordOf(300, first, second, third), false},
		{"history that has lost its start", recordOf(900, runStart(12, 120, 800)), false},
		{"later run without a history", runRecord{Latest: third.Run}, false},
		{"the disk's own record", runRecord{History: []storage.RunStart{first, second, third}}, false},
		{"the copy's own record", runRecord{History: []storage.RunStart{first, second, runStart(3, 31, 150)}}, true},
		{"rejected run that exchanged no messages",
			runRecord{Latest: runStart(3, 31, 150).Run, History: known.History}, false},
		{"another disk", runRecord{Latest: storage.Run{Incarnation: 8, Number: 1, ID: 11}}, false},
		{"copy taken during the run", recordOf(160, first, second, runStart(3, 31, 150)), true},
		{"copy taken before the run", recordOf(500, first, runStart(2, 21, 100)), true},
		{"copy that has restarted with a higher version",
			recordOf(900, first, second, runStart(3, 31, 150), runStart(4, 41, 800)), true},
	} {
		a, b := runRecords{2: known}, runRecords{2: c.other}
		for _, pair := range [][2]runRecords{{a, b}, {b, a}} {
			disk, isForked := findFork(pair[0], pair[1])
			if isForked != c.isForked || isForked && disk != (storage.Disk{Node: 2, Incarnation: 7}) {
				t.Errorf("%s: got %v, %v, want %v", c.name, disk, isForked, c.isForked)
			}
		}
	}
}
