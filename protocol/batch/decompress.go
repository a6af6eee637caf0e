package batch

import (
	"errors"
	"io"
)

// MaxDecompressed is the maximum decompressed size, in bytes, when reading a stored batch. It
// prevents a decompression bomb from exhausting node memory. Produce requests have a lower limit;
// see VerifyOptions.
const MaxDecompressed = 128 << 20

// ErrTooLarge is returned when decompressed data exceeds the size limit.
var ErrTooLarge = errors.New("the decompressed records are larger than the limit")

// Decompress decompresses b with a Kafka codec. It returns ErrTooLarge if the output exceeds limit
// bytes. Codec 0 returns b unchanged.
func Decompress(codec int8, b []byte, limit int) ([]byte, error) {
	if codec == codecNone {
		return b, nil
	}

	f, err := acquireDecompressor(codec, b, limit)
	if err != nil {
		return nil, err
	}
	defer releaseDecompressor(codec, f)

	// One extra byte distinguishes output that exceeds the limit from output that reaches it.
	out, err := io.ReadAll(io.LimitReader(f, int64(limit)+1))
	switch {
	case err != nil:
		return nil, err
	case len(out) > limit:
		return nil, ErrTooLarge
	}
	return out, nil
}
