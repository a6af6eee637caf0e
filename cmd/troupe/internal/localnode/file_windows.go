package localnode

import (
	"errors"
	"os"
)

// Nodes do not run on Windows.

func lock(*os.File) error { return errors.ErrUnsupported }

func openTrusted(string) (*os.File, error) { return nil, os.ErrNotExist }
