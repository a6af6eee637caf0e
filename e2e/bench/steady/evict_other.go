//go:build !linux

package steady

import "errors"

func evictMappedFiles(int, string) error { return errors.ErrUnsupported }

func evictCachedFiles(string) error { return errors.ErrUnsupported }
