package batch

import (
	"bytes"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"
)

// compress compresses encoded records at the codec's default level.
func compress(codec int8, records []byte) ([]byte, error) { return compressLevel(codec, 0, records) }

func compressLevel(codec int8, level int, records []byte) ([]byte, error) {
	if codec == codecNone {
		return records, nil
	}

	c, err := compressors[encoderMode(codec, level)]()
	if err != nil {
		return nil, err
	}
	records, _ = c.Compress(new(bytes.Buffer), records)
	return records, nil
}

// encoderMode maps a Kafka codec and compression level to the closest mode of the Go encoder.
func encoderMode(codec int8, level int) kgo.CompressionCodec {
	const lz4FastLevel = 9 // Kafka uses the high compression mode at all other levels.
	mode := [...]kgo.CompressionCodec{
		codecGzip:   kgo.GzipCompression(),
		codecSnappy: kgo.SnappyCompression(),
		codecLZ4:    kgo.Lz4Compression(),
		codecZstd:   kgo.ZstdCompression(),
	}[codec]

	switch {
	case level == 0: // The codec's default applies.
	case codec == codecGzip && level > 0:
		return mode.WithLevel(min(level, gzip.BestCompression))
	case codec == codecLZ4 && level != lz4FastLevel:
		return mode.WithLevel(int(lz4.Level1))
	case codec == codecZstd:
		return mode.WithLevel(int(zstd.EncoderLevelFromZstd(level)))
	}
	return mode
}

// compressors holds one shared compressor per encoder mode, so their large buffers are reused.
var compressors = func() map[kgo.CompressionCodec]func() (kgo.Compressor, error) {
	const maxLevel = 22 // Levels outside 0 to 22 select no additional modes.
	all := make(map[kgo.CompressionCodec]func() (kgo.Compressor, error))
	for codec := int8(codecGzip); codec <= codecZstd; codec++ {
		for level := range maxLevel + 1 {
			mode := encoderMode(codec, level)
			all[mode] = sync.OnceValues(func() (kgo.Compressor, error) { return kgo.DefaultCompressor(mode) })
		}
	}
	return all
}()
