package messaging

import (
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/e2e/troupetest/registrytest"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/storage/storagetest/cputime"
)

// BenchmarkRegistryProduce alternates between the validation levels. It reports the CPU time of the
// client and three nodes on disk for each record of about 200 bytes.
func BenchmarkRegistryProduce(b *testing.B) {
	const records = 10_000
	c := inprocess.Start(b, troupetest.Nodes(3), troupetest.OnDisk(), registrytest.Enable())
	levels := []string{"none", "id", "full"}
	for _, level := range levels {
		_, err := newRegistryClients(b, c)[0].RegisterSchema(b.Context(), level+"-value",
			sr.Schema{Schema: `"string"`}, -1, -1)
		if err == nil {
			_, err = c.Admin().CreateTopic(b.Context(), 3, 3, map[string]*string{"troupe.value.schema.validation": &level}, level)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	client := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	value := append(binary.AppendVarint(recordcodec.NewIdentifier(1), 200), make([]byte, 200)...)
	nanoseconds := map[string]float64{}
	for round := 0; b.Loop(); round++ {
		for i := range levels {
			level, all := levels[(round+i)%len(levels)], make([]*kgo.Record, records)
			for i := range all {
				all[i] = &kgo.Record{Topic: level, Value: value}
			}
			nanoseconds[level] += float64(cputime.Time(b, func() {
				if err := client.ProduceSync(b.Context(), all...).FirstErr(); err != nil {
					b.Fatal(err)
				}
			}))
		}
	}
	for level, total := range nanoseconds {
		b.ReportMetric(total/float64(b.N*records), level+"-ns/record")
	}
}
