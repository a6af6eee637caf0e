package dev

import (
	"os"
	"path/filepath"
)

// maxLogBytes is the size at which the log file is rotated. One previous file is retained.
const maxLogBytes = 32 << 20

// appendLog appends a line to the log file. It opens the file for each line, so the user can delete
// the file while the cluster runs.
func appendLog(path, line string) error {
	if info, err := os.Stat(path); err != nil {
		if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
			return err
		}
	} else if info.Size() >= maxLogBytes {
		if err := os.Rename(path, path+".1"); err != nil {
			return err
		}
	}

	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteString(line + "\n")
	return err
}
