package steady

import (
	"encoding/json"
	"fmt"
	"os"
)

// saveJSON atomically replaces path with the JSON encoding of measured.
func saveJSON(path string, measured any) error {
	text, err := json.MarshalIndent(measured, "", " ")
	if err == nil {
		err = os.WriteFile(path+".new", append(text, '\n'), 0o644)
	}
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		return fmt.Errorf("save %s: %w", path, err)
	}
	return nil
}
