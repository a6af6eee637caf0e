package cli

import (
	"fmt"
	"io"
	"os"
)

// ListBytes is how long a file of offsets or quotas may be: about a million lines.
const ListBytes = 64 << 20

// ReadInput reads a file whole, or with the name - what the command reads. One of more than so many
// bytes, whole MiB, is an error: it may be a wrong one, or a pipe without an end.
func ReadInput(name string, in io.Reader, most int) ([]byte, error) {
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	text, err := io.ReadAll(io.LimitReader(in, int64(most)+1))
	if len(text) > most {
		return nil, fmt.Errorf("it has more than %d MiB", most>>20)
	}
	return text, err
}
