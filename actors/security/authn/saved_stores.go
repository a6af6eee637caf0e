package authn

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// savedStores is a local copy of the dynamic store settings that a listener uses. A node validates
// its configuration before it reads the metadata, and operators delete a store after replacing it.
// The metadata remains authoritative: the node applies it before it accepts connections.
type savedStores struct {
	listener string            // lowercase
	path     string            // empty if the node has no data directory
	settings map[string]string // contents of the file
}

const savedStoresVersion = 1

type savedStoresFile struct {
	Version  int               `json:"version"`
	Settings map[string]string `json:"settings"`
}

// openSavedStores reads the copy for a listener. If the file is unusable, it returns an empty copy
// with the error.
func openSavedStores(dir, listener string) (*savedStores, error) {
	s := &savedStores{listener: strings.ToLower(listener)}
	if dir == "" {
		return s, nil
	}

	s.path = filepath.Join(dir, "tls-"+url.PathEscape(s.listener)+".json")
	var file savedStoresFile
	switch data, err := os.ReadFile(s.path); {
	case errors.Is(err, fs.ErrNotExist):
		// The listener has no saved settings.
	case err != nil:
		return s, err
	case json.Unmarshal(data, &file) != nil || file.Version != savedStoresVersion:
		return s, fmt.Errorf("%s is corrupt or has an unknown version; configure the current stores instead", s.path)
	}
	s.settings = file.Settings
	return s, nil
}

// update saves the listener's part of the node's dynamic settings if it has changed.
func (s *savedStores) update(dynamic map[string]string) error {
	settings := maps.Clone(dynamic)
	maps.DeleteFunc(settings, func(name, _ string) bool {
		listener, ok := configdef.StoreListener(name)
		return !ok || listener != s.listener
	})
	if s.path == "" || maps.Equal(settings, s.settings) {
		return nil
	}

	if err := s.write(settings); err != nil {
		return fmt.Errorf("save the store settings for the next start: %w", err)
	}
	s.settings = settings
	return nil
}

func (s *savedStores) write(settings map[string]string) error {
	if len(settings) == 0 {
		return os.RemoveAll(s.path)
	}

	f, err := os.OpenFile(s.path+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	file := savedStoresFile{Version: savedStoresVersion, Settings: settings}
	err = errors.Join(json.NewEncoder(f).Encode(file), f.Sync(), f.Close())
	if err != nil {
		return err
	}
	return os.Rename(f.Name(), s.path)
}
