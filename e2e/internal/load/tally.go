package load

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/history"
)

// Tally counts transactions by how they ended, as far as their programs know: first those of
// version 1, then those of version 2 (KIP-890).
type Tally [2][history.TxnAborted + 1]int

// Add adds another tally.
func (t *Tally) Add(other Tally) {
	for version := range other {
		for how, n := range other[version] {
			t[version][how] += n
		}
	}
}

// Both reports whether something was committed by each version.
func (t Tally) Both() bool { return t[0][history.TxnCommitted] > 0 && t[1][history.TxnCommitted] > 0 }

func (t Tally) String() string {
	of := func(version int) string {
		n := t[version-1]
		return fmt.Sprintf("version %d: %d committed, %d aborted, %d in doubt", version, n[history.TxnCommitted], n[history.TxnAborted], n[history.TxnUnknown])
	}
	return of(1) + "; " + of(2)
}

// speech tells the version of a program's transactions by what its clients send, not by how they
// were set up: only those of version 1 add partitions themselves.
type speech struct{ adds atomic.Bool }

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (s *speech) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.AddPartitionsToTxn.Int16() {
		s.adds.Store(true)
	}
}

// tally counts what the programs did.
func (p *Copiers) tally(all []history.Transaction) (t Tally) {
	for _, one := range all {
		if p.spoken[one.Producer].adds.Load() {
			t[0][one.Outcome]++
		} else {
			t[1][one.Outcome]++
		}
	}
	return t
}
