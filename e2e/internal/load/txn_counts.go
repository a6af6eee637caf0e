package load

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/history"
)

// TxnCounts counts transactions by protocol version (1 or 2, KIP-890, at index 0 or 1) and observed
// outcome.
type TxnCounts [2][history.TxnAborted + 1]int

// Add adds other to t.
func (t *TxnCounts) Add(other TxnCounts) {
	for version := range other {
		for outcome, n := range other[version] {
			t[version][outcome] += n
		}
	}
}

// HasCommitsInBothVersions reports whether each protocol version committed a transaction.
func (t TxnCounts) HasCommitsInBothVersions() bool {
	return t[0][history.TxnCommitted] > 0 && t[1][history.TxnCommitted] > 0
}

func (t TxnCounts) String() string {
	format := func(version int) string {
		n := t[version-1]
		return fmt.Sprintf("version %d: %d committed, %d aborted, %d in doubt",
			version, n[history.TxnCommitted], n[history.TxnAborted], n[history.TxnUnknown])
	}
	return format(1) + "; " + format(2)
}

// txnVersionDetector infers the transaction protocol version from a client's requests. Only version
// 1 sends AddPartitionsToTxn.
type txnVersionDetector struct{ addsPartitions atomic.Bool }

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (d *txnVersionDetector) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.AddPartitionsToTxn.Int16() {
		d.addsPartitions.Store(true)
	}
}

// countTransactions groups the transactions by version and outcome.
func (c *Copiers) countTransactions(all []history.Transaction) (t TxnCounts) {
	for _, txn := range all {
		if c.versionDetectors[txn.Producer].addsPartitions.Load() {
			t[0][txn.Outcome]++
		} else {
			t[1][txn.Outcome]++
		}
	}
	return t
}
