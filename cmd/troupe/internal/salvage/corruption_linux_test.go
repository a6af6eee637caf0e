package salvage

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

var (
	corruptions = flag.Int("corruptions", 8, "number of cases in TestRandomCorruption")
	firstSeed   = flag.Uint64("seed", 0, "seed of its first case")
)

// damage is a change to a file range.
type damage struct {
	file     string
	from, to int
	change   func([]byte)
}

// withDamage returns a damaged copy of the image.
func (s storeImage) withDamage(d damage) storeImage {
	damaged, f := maps.Clone(s), s[d.file]
	f.data = append(bytes.Clone(f.data), make([]byte, blockBytes)...)
	d.change(f.data[d.from:d.to])
	damaged[d.file] = f
	return damaged
}

// randomDamage flips a bit, or overwrites a block with zeros or random bytes. It selects every type of
// file, and avoids unused space.
func (s storeImage) randomDamage(random *rand.Rand) damage {
	byType := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if len(s[name].data) > 20 { // more than the log header
			kind := filepath.Ext(strings.TrimSuffix(name, ".backup"))
			byType[kind] = append(byType[kind], name)
		}
	}
	names := byType[slices.Sorted(maps.Keys(byType))[random.IntN(len(byType))]]
	d := damage{file: names[random.IntN(len(names))]}
	data := s[d.file].data
	d.from = random.IntN(len(data))
	for len(bytes.Trim(data[d.from:min(d.from+8, len(data))], "\x00")) == 0 {
		d.from = random.IntN(len(data))
	}
	if random.IntN(2) == 0 {
		d.to = d.from + 1
		d.change = func(b []byte) { b[0] ^= 1 << random.IntN(8) }
		return d
	}
	d.from -= d.from % blockBytes
	d.to = d.from + blockBytes
	values := []int{1, 256}[random.IntN(2)]
	d.change = func(b []byte) {
		for i := range b {
			b[i] = byte(random.IntN(values))
		}
	}
	return d
}

// locate returns the first byte of the newest copy of text in the files with the given extension.
func (s storeImage) locate(t *testing.T, extension, text string) damage {
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(s))) {
		if at := bytes.LastIndex(s[name].data, []byte(text)); at >= 0 && filepath.Ext(name) == extension {
			return damage{file: name, from: at, to: at + 1}
		}
	}
	t.Fatalf("no %s file contains %q", extension, text)
	return damage{}
}

// findMissing returns the live records that a node does not serve. It fails the test if the node serves
// any other record, except deleted records of which stale warns.
func (f *fixture) findMissing(t *testing.T, n *testNode, stale []string) map[position]string {
	missing := maps.Clone(f.live)
	for topic, end := range f.ends {
		warned := strings.Contains(fmt.Sprint(stale), topic+"-0: records that DeleteRecords")
		for offset := int64(0); offset < end; {
			result, next := n.fetch(t, position{topic, offset})
			for _, r := range result.Records {
				at, value := position{topic, r.Offset}, string(r.Value)
				if value != f.live[at] && (value != f.deleted[at] || !warned) {
					t.Errorf("got wrong, aborted or deleted record %.20q at %v", value, at)
				}
				delete(missing, at)
			}
			offset = max(next, offset+1)
		}
	}
	return missing
}

// lossOf returns the line of the report that covers a record, or "".
func (p *Plan) lossOf(at position) string {
	for _, line := range p.Losses {
		var from, to int64
		rest, ok := strings.CutPrefix(line, at.topic+"-0: ")
		bounded, _ := fmt.Sscanf(rest, "offsets %d to %d", &from, &to)
		open, _ := fmt.Sscanf(rest, "any records from offset %d", &from)
		if ok && from <= at.offset && (bounded == 2 && at.offset <= to || open == 1) ||
			p.image.Topics[at.topic] == nil && strings.HasPrefix(line, metadataName) {
			return line
		}
	}
	return ""
}

// recoverNode starts a node on a damaged store, salvages it, and checks all records at both stages. It returns
// the numbers of missing records and the report.
func (f *fixture) recoverNode(t *testing.T, image storeImage, d damage) (atStartup, afterSalvage int, report string) {
	t.Logf("corrupting bytes [%d, %d) of %s", d.from, d.to, d.file)
	dir, to, missing := image.withDamage(d).write(t), t.TempDir(), f.live
	if n, err := startNode(t, dir, f.extents); err == nil {
		missing = f.findMissing(t, n, nil)
		n.stop(t)
	} else if !strings.Contains(err.Error(), "troupe salvage") {
		t.Errorf("the startup error names no remedy: %v", err)
	}
	atStartup = len(missing)
	source, err := readImage(dir)
	must(t, err)
	plan, err := NewPlan(Options{Dir: dir, To: to, Progress: io.Discard})
	lossOf := func(position) string { return metadataName }
	if errors.Is(err, errMetadataLost) {
		report = err.Error()
	} else {
		must(t, err)
		defer plan.Close()
		report, lossOf = plan.Report(), plan.lossOf
		if atStartup > 0 || len(plan.store.Problems())+len(plan.Losses) > 0 {
			missing = f.runSalvaged(t, plan)
		}
	}
	t.Logf("%d records missing at startup, %d after salvage\n%s", atStartup, len(missing), report)
	if after, err := readImage(dir); err != nil || !reflect.DeepEqual(source, after) {
		t.Errorf("salvage changed its source (%v)", err)
	}
	for at, value := range missing {
		checkLoss(t, value, lossOf(at), image, source, d)
	}
	return atStartup, len(missing), report
}

// runSalvaged writes the new directory, checks that it accepts records, and returns its missing records.
func (f *fixture) runSalvaged(t *testing.T, plan *Plan) map[position]string {
	must(t, plan.Write(t.Context()))
	n, err := startNode(t, plan.to, f.extents)
	must(t, err)
	defer n.stop(t)
	missing := f.findMissing(t, n, plan.StaleState)
	if plan.image.Topics["small"] != nil {
		r := &kgo.Record{Topic: "small"}
		must(t, n.client.ProduceSync(t.Context(), r).FirstErr())
		if r.Offset != f.ends["small"] && plan.lossOf(position{"small", r.Offset}) == "" {
			t.Errorf("a new record has offset %d, want %d", r.Offset, f.ends["small"])
		}
	}
	return missing
}

func (s storeImage) contains(value string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s)), func(f storedFile) bool {
		return bytes.Contains(f.data, []byte(value))
	})
}

// checkLoss verifies that a missing record is reported. Unless it is in a damaged pack, the report must
// name the lost metadata, and startup must have left the record in the files.
func checkLoss(t *testing.T, value, reported string, intact, started storeImage, d damage) {
	const maxHeaderBytes = 1000 // from the start of a pack to its first tag
	tag, data := tagPattern.FindStringSubmatch(value), intact[d.file].data
	nearby := data[max(d.from-maxHeaderBytes, 0):min(d.to+maxHeaderBytes, len(data))]
	switch {
	case reported == "":
		t.Errorf("the loss of %s is not reported", tag[0])
	case bytes.Contains(nearby, []byte(tag[1])):
	case !strings.Contains(reported, metadataName) && !strings.Contains(reported, "transaction"):
		t.Errorf("%s is outside the damaged packs, but was not recovered", tag[0])
	case !started.contains(value):
		t.Errorf("startup destroyed %s", tag[0])
	}
}

// The seed selects the damage. The files also depend on timing, so a seed may not reproduce a failure.
func TestRandomCorruption(t *testing.T) {
	longtest.Require(t)
	fixtures := []*fixture{newFixture(t, true, 4), newFixture(t, false, 4)}
	for i := range uint64(*corruptions) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			f := fixtures[seed%2]
			image := []storeImage{f.crashed, f.closed}[seed/2%2]
			f.recoverNode(t, image, image.randomDamage(rand.New(rand.NewPCG(seed, 0))))
		})
	}
}

func TestCorruptionCostsOnlyDamagedRecords(t *testing.T) {
	f := newFixture(t, false, 2) // A later trim could move the checkpoint.
	const wholeTopic, wholeNode = 22, 34
	for _, c := range []struct {
		name                    string
		image                   storeImage
		extension, text         string
		bits                    byte
		atStartup, afterSalvage int
		report                  string
	}{
		{"old record", f.closed, ".vlog", "@small/1/2@", 1, 1, 1, "small-0: offsets 8 to 8\n"},
		{"last record", f.closed, ".vlog", "@small/3/5@", 1, 1, 1, "small-0: offsets 23 to 23\n"},
		{"record after the checkpoint", f.crashed, ".vlog", "@small/2/1@", 1, wholeTopic, 1, "may reappear"},
		{"bit in a table", f.closed, ".sst", "H", 1, 0, 0, "No records are lost"},
		{"byte in a table", f.closed, ".sst", "H", 0xff, wholeNode, 0, ".sst: "},
		{"bit in the metadata", f.crashed, ".vlog", "flush2", 1, wholeNode, 0, "No records are lost"},
		{"byte in the metadata", f.crashed, ".vlog", "flush2", 0xff, wholeNode, 0, "access may be restored"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			d := c.image.locate(t, c.extension, c.text)
			d.change = func(b []byte) { b[0] ^= c.bits }
			atStartup, afterSalvage, report := f.recoverNode(t, c.image, d)
			if atStartup != c.atStartup || afterSalvage != c.afterSalvage || !strings.Contains(report, c.report) {
				t.Errorf("want %d records missing at startup, %d after salvage, and %q", c.atStartup, c.afterSalvage, c.report)
			}
		})
	}
}

func TestUnfinishedSalvagePreventsStartup(t *testing.T) {
	f := newFixture(t, false, 2)
	plan, err := NewPlan(Options{Dir: f.closed.write(t), To: t.TempDir(), Progress: io.Discard})
	must(t, err)
	defer plan.Close()
	if _, err := startNode(t, plan.to, f.extents); err == nil || !strings.Contains(err.Error(), "has not finished") {
		t.Fatalf("got %v before the confirmation, want an error about the unfinished salvage", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := plan.Write(ctx); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want a cancellation", err)
	}
	if _, err := startNode(t, plan.to, f.extents); err == nil || !strings.Contains(err.Error(), "has not finished") {
		t.Fatalf("got %v at startup, want an error about the unfinished salvage", err)
	}
	if missing := f.runSalvaged(t, plan); len(missing) > 0 {
		t.Errorf("%d records are missing after the second attempt", len(missing))
	}
}
