//go:build !linux

package files

import "os"

const canAdvise = false

func advise(string, bool) {}

func expect(*os.File, int64, int64) {}

// empty does nothing here.
func empty([]byte) {}

// cached knows nothing here.
func cached(_, _ []byte) bool { return false }

func populate([]byte) bool { return false }

func uncache(*os.File, int64, int64) {}
