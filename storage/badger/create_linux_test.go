package badger

import (
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/syscallfault"
)

func TestOpenSyncsAncestorsOfNewStore(t *testing.T) {
	syscallfault.CheckSyncsAncestors(t, func(dir string) error {
		s, err := Open(testOptions(t, dir))
		if err != nil {
			return err
		}
		return s.Close()
	})
}
