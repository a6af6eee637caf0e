// Package localnode lets commands find the node that shares their environment, as in a container.
//
// The node records its addresses in a file and locks the file while it runs. Commands send
// credentials to these addresses, and the directory may be world-writable. They therefore accept
// only a locked file that no other user can have written (ADR 31).
package localnode

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// FileEnv is the environment variable that overrides the path of the endpoints file.
const FileEnv = "TROUPE_ENDPOINTS_FILE"

const formatVersion = 1

// Endpoints lists the addresses of a node. All addresses are host:port.
type Endpoints struct {
	HTTP  string     `json:"http"`
	Kafka []Listener `json:"kafka"` // in order of preference; never empty
}

// Listener describes a Kafka listener.
type Listener struct {
	Local      string `json:"local"` // reachable from the node's network namespace
	Advertised string `json:"advertised"`
	TLS        bool   `json:"tls"`
	SASL       bool   `json:"sasl"`
}

type fileContent struct {
	Version int `json:"version"`
	Endpoints
}

// Path returns the path of the endpoints file, or "" if the environment specifies none.
func Path() string {
	if path := os.Getenv(FileEnv); path != "" {
		return path
	}
	if dir := os.Getenv("TROUPE_DATA_DIR"); dir != "" {
		return filepath.Join(dir, "endpoints.json")
	}
	return ""
}

// ErrInUse indicates that another running node has published its endpoints at the same path.
var ErrInUse = errors.New("another running node uses the endpoints file")

// Publish atomically writes e to path. Read returns e until the result is closed or the process
// exits. Publish returns ErrInUse instead of replacing the file of a running node.
func Publish(path string, e Endpoints) (io.Closer, error) {
	if _, err := Read(path); err == nil {
		return nil, ErrInUse
	}

	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return nil, err
	}

	// The file is locked and complete before the rename makes it visible to Read.
	err = errors.Join(lock(f), json.NewEncoder(f).Encode(fileContent{Version: formatVersion, Endpoints: e}))
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	return f, nil
}

// Read returns the endpoints that a running node of the current user has published at path. The
// error matches fs.ErrNotExist if path is empty or the file does not exist.
func Read(path string) (Endpoints, error) {
	f, err := openTrusted(path)
	if err != nil {
		return Endpoints{}, err
	}
	defer f.Close()

	var c fileContent
	if err := json.NewDecoder(f).Decode(&c); err != nil {
		return Endpoints{}, fmt.Errorf("read %s: %w", path, err)
	}
	if c.Version != formatVersion || len(c.Kafka) == 0 {
		return Endpoints{}, fmt.Errorf("%s has an unsupported format (version %d)", path, c.Version)
	}
	return c.Endpoints, nil
}

// ListenerFor returns the preferred listener with the given protocol. If none matches, it returns
// the first listener, so that the connection error describes the mismatch.
func (e Endpoints) ListenerFor(tls, sasl bool) Listener {
	for _, l := range e.Kafka {
		if l.TLS == tls && l.SASL == sasl {
			return l
		}
	}
	return e.Kafka[0]
}
