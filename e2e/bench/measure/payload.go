package measure

import (
	"encoding/binary"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kgo"
)

// payload returns record values without allocating. They are slices of a random buffer large enough
// not to repeat within a batch.
type payload struct {
	random []byte
	size   int
	at     int
}

const payloadBytes = 64 << 20

func newPayload(size int, compressible bool) *payload {
	p := &payload{random: make([]byte, payloadBytes), size: size}
	var seed [32]byte
	copy(seed[:], "the same bytes in every run")
	rand.NewChaCha8(seed).Read(p.random) // never fails
	if compressible {
		makeCompressible(p.random)
	}
	return p
}

// Next returns the next value. The caller must not modify it.
func (p *payload) Next() []byte {
	if p.at+p.size > len(p.random) {
		p.at = (p.at + 1) % 64
	}
	v := p.random[p.at : p.at+p.size : p.at+p.size]
	p.at += p.size
	return v
}

// timeBytes is the size of the timestamp prefix in a value.
const timeBytes = 8

// NextWithTimestamp returns a copy of the next value with at in its first timeBytes bytes.
func (p *payload) NextWithTimestamp(at int64) []byte {
	v := append([]byte(nil), p.Next()...)
	binary.BigEndian.PutUint64(v, uint64(at))
	return v
}

// ParseTimestamp returns the timestamp written by NextWithTimestamp.
func ParseTimestamp(value []byte) int64 { return int64(binary.BigEndian.Uint64(value)) }

// repeatedText imitates the constant part of a log line.
const repeatedText = `","level":"info","took_us":"`

// makeCompressible overwrites half of b with repeatedText, for a ratio near 2:1 with any codec.
func makeCompressible(b []byte) {
	for at := len(repeatedText); at < len(b); at += 2 * len(repeatedText) {
		copy(b[at:], repeatedText)
	}
}

var codecs = map[string]func() kgo.CompressionCodec{
	"gzip": kgo.GzipCompression, "snappy": kgo.SnappyCompression, "lz4": kgo.Lz4Compression,
	"zstd": kgo.ZstdCompression,
}

func (o *Options) compression() kgo.CompressionCodec {
	if codec := codecs[o.Codec]; codec != nil {
		return codec()
	}
	return kgo.NoCompression()
}
