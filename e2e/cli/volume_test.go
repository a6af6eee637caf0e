package cli

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// When input arrives faster than it is sent, batches must stay within the topic's size limit. A
// single record may use the whole limit.
func TestProduceRespectsMaxMessageBytes(t *testing.T) {
	longtest.Require(t)
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Topic("usual", 1))}
	s.checkCommands(
		expect{
			line: "produce usual --compression none",
			in:   strings.Repeat(strings.Repeat("x", 8000)+"\n", 3000),
			err:  "3000 records written to usual",
		},
		expect{line: "topic create large --set max.message.bytes=6000000"},
		expect{
			line: "produce large --compression none",
			in:   strings.Repeat("x", 5_000_000),
			err:  "1 record written to large, partition 0, offset 0",
		},
	)
}
