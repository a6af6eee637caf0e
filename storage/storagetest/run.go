// Package storagetest provides the conformance tests that every storage.Store implementation must
// pass.
package storagetest

import (
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// Opener opens the store in dir, which is initially empty. It is called again after Close, and must
// then return the persisted data.
type Opener func(dir string) (storage.Store, error)

// Run tests an implementation against the contract.
//
// modelCases is the number of random histories that it compares with a model.
func Run(t *testing.T, modelCases int, open Opener) {
	for _, c := range []struct {
		name string
		test func(*testing.T, Opener)
	}{
		{"Node", testNode},
		{"BootstrapAppendRead", testBootstrapAppendRead},
		{"MaxBytes", testMaxBytes},
		{"Bounds", testBounds},
		{"Truncate", testTruncate},
		{"TruncateMany", testTruncateMany},
		{"Trim", testTrim},
		{"TrimMany", testTrimMany},
		{"Snapshot", testSnapshot},
		{"Generation", testGeneration},
		{"Next", testNextGeneration},
		{"NextAbandoned", testNextGenerationAbandoned},
		{"InvalidNextGeneration", testInvalidNextGeneration},
		{"Checkpoint", testCheckpoint},
		{"Remove", testRemove},
		{"MaxCreatedReplica", testMaxCreatedReplica},
		{"Quarantine", testQuarantine},
		{"Verify", testVerify},
		{"DurableVersion", testDurableVersion},
		{"Usage", testUsage},
		{"InvalidAppends", testInvalidAppends},
		{"RejectionIsAtomic", testRejectionIsAtomic},
		{"LargestWrite", testLargestWrite},
		{"Ownership", testOwnership},
		{"Order", testOrder},
		{"Closed", testClosed},
		{"Readers", testReaders},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, open) })
	}

	t.Run("Model", func(t *testing.T) { testModel(t, modelCases, open) })
}
