package steady

import (
	"encoding/json"
	"fmt"
	"os"
)

// Save atomically replaces path with the JSON encoding of measured. It does nothing if path is
// empty.
func Save(path string, measured any) error {
	if path == "" {
		return nil
	}
	text, err := json.MarshalIndent(measured, "", " ")
	if err == nil {
		err = os.WriteFile(path+".new", append(text, '\n'), 0o644)
	}
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		return fmt.Errorf("--json: %w", err)
	}
	return nil
}
