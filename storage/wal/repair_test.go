package wal

import (
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestRepairContract(t *testing.T) {
	longtest.Require(t)

	open := func(dir string) (storage.Store, error) { return openFlushingUsage(testOptions(t, dir)) }
	storagetest.RunRepair(t, 20, open, func(s storage.Store, dir string, f storagetest.Fault) error {
		s.(flushingUsage).flush()
		return storagetest.DamageFiles(s, dir, f)
	})
}
