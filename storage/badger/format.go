package badger

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// storeFormat is the only store format that this build reads and writes. Increment it for any change
// that a previous build would misread as corruption, causing it to discard intact logs. Lower numbers
// belong to unreleased builds.
//
// The format is recorded in two places that can be read without opening Badger, which modifies the
// directory: the Format field of the NODE file, and the name of an empty marker file. Either is
// sufficient, so a corrupt store is still recognized. Neither representation may ever change.
const storeFormat = 10

// formatMarkerPrefix is followed by the format in the name of the marker file.
const formatMarkerPrefix = "FORMAT-"

// CheckFormat returns an error that wraps storage.ErrUnsupportedFormat if dir contains a store that
// does not have this build's format. It accepts a missing or empty store, and never modifies dir.
func CheckFormat(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		dir += nextSuffix // Open would complete an interrupted quarantine.
		entries, err = os.ReadDir(dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	formats, err := recordedFormats(dir, entries)
	if err != nil {
		return err
	}

	const rebuild = "start this node with the build that wrote it, or move the data directory away to start empty"
	switch {
	case len(formats) == 0 && slices.ContainsFunc(entries, isStoreFile):
		return formatErrorf("does not record its format", rebuild)
	case len(formats) == 0:
		return nil
	case slices.Max(formats) > storeFormat:
		return formatErrorf(fmt.Sprint("was written by a newer build in format ", slices.Max(formats)),
			"start this node with that build or a newer one")
	case slices.Min(formats) < storeFormat:
		return formatErrorf(fmt.Sprint("was written by an older build in format ", slices.Min(formats)), rebuild)
	}
	return nil
}

func formatErrorf(problem, remedy string) error {
	return fmt.Errorf("%w: the store %s, and this build requires format %d; no file was changed: %s",
		storage.ErrUnsupportedFormat, problem, storeFormat, remedy)
}

// recordedFormats returns the formats in the marker files and in the NODE file, if it is intact.
func recordedFormats(dir string, entries []fs.DirEntry) ([]int, error) {
	var formats []int
	for _, e := range entries {
		if number, ok := strings.CutPrefix(e.Name(), formatMarkerPrefix); ok {
			if format, err := strconv.Atoi(number); err == nil {
				formats = append(formats, format)
			}
		}
	}

	body, err := readIdentityBody(dir)
	if errors.Is(err, errTransient) {
		return nil, err
	}

	var stored struct { // Other formats may give the remaining fields different types.
		Format int `json:"Format"`
	}
	if err == nil && json.Unmarshal(body, &stored) == nil {
		formats = append(formats, stored.Format)
	}
	return formats, nil
}

// isStoreFile reports whether e shows that its directory has been used as a store.
func isStoreFile(e fs.DirEntry) bool {
	return slices.Contains([]string{identityName, floorName, extentDirName, "MANIFEST"}, e.Name()) ||
		slices.Contains([]string{".sst", ".vlog", ".mem", ".log"}, filepath.Ext(e.Name()))
}

// writeFormatMarker durably creates the marker file if it is missing. It must precede all other
// files of a new store.
func writeFormatMarker(dir string) error {
	path := filepath.Join(dir, formatMarkerPrefix+strconv.Itoa(storeFormat))
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return err
	}
	return files.SyncDir(dir)
}
