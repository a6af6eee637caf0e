// Package yamldoc decodes files that must consist of one YAML document.
package yamldoc

import (
	"bytes"
	"errors"
	"io"

	"go.yaml.in/yaml/v3"
)

// Unmarshal is like yaml.Unmarshal, but rejects a second document instead of ignoring it.
func Unmarshal(text []byte, into any) error {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	if err := decoder.Decode(into); errors.Is(err, io.EOF) {
		return nil // The file is empty.
	} else if err != nil {
		return err
	}

	if err := decoder.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return errors.New(`expected a single YAML document: remove the "---" or "..." line that ends the first one`)
	}
	return nil
}
