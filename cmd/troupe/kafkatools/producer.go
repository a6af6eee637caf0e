package kafkatools

import (
	"bufio"
	"errors"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

func consoleProducer(s *script) *cobra.Command {
	var topic, codec, acks string
	var property, reader []string
	c := &cobra.Command{
		Use: "kafka-console-producer", Short: "Kafka's script that writes a record a line",
		Example: "  troupe kafka-console-producer --topic orders < lines\n  troupe kafka-console-producer --topic orders --property parse.key=true --property key.separator=:",
		RunE: func(c *cobra.Command, _ []string) error {
			set, err := javacompat.Pairs("--property", append(property, reader...))
			if err != nil {
				return err
			}
			if topic == "" {
				return cli.UsageError(errors.New("--topic is needed"))
			}
			form, err := formOf(set)
			if err != nil {
				return cli.UsageError(err)
			}
			reads := "text"
			if !form.plain() {
				reads = "json"
				c.SetIn(&translated{form: form, in: bufio.NewReader(c.InOrStdin())})
			}
			settings, err := s.Settings()
			if err = errors.Join(err, settings.Unless(c.Flags(), "compression-codec", "compression.type"), settings.Unless(c.Flags(), "request-required-acks", "acks")); err != nil {
				return err
			}
			return s.own(c, nil, "produce", "--format", reads, "--compression", codec, "--acks", acks, "--", topic)
		},
	}
	f := c.Flags()
	f.StringVar(&topic, "topic", "", "where to write")
	f.StringArrayVar(&property, "property", nil, "parse.key=true, parse.headers=true, null.marker=WORD, ignore.error=true, and what is between the parts of a line:\nkey.separator (a tab), headers.delimiter (a tab), headers.separator (,) and headers.key.separator (:)")
	f.StringArrayVar(&reader, "reader-property", nil, "the same")
	f.StringVar(&codec, "compression-codec", "none", "none, gzip, snappy, lz4 or zstd")
	f.StringVar(&acks, "request-required-acks", "all", "all (-1), 1 or 0")
	s.AsBefore(f, "producer")
	f.StringVar(&s.Servers, "broker-list", "", "as --bootstrap-server")
	return c
}
