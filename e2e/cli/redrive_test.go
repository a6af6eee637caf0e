package cli

import (
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// redrives: dead letters go back to the topics of their records, each once; of a letter without a
// copy the record is read where it was.
func redrives(s shell) {
	client := s.client()
	letter := func(group string, offset int, value []byte) { writeLetter(s, client, group, "tasks", offset, value) }
	s.expects(
		expect{line: "topic create tasks dlq.tasks --partitions 1"},
		expect{line: "produce tasks a b c"},
		expect{line: "group redrive workers", err: "has no topic for dead letters", code: 1},
		expect{line: "config alter group workers --set errors.deadletterqueue.topic.name=dlq.tasks"},
	)
	hasRead(s, "workers", "tasks")
	letter("workers", 0, []byte("copied"))
	letter("others", 1, []byte("not ours"))
	letter("workers", 1, nil)
	letter("workers", 99, nil)
	s.expects(
		expect{line: "group redrive workers", out: "TOPIC TO LETTERS GONE tasks tasks 3 1", err: "this is the plan", code: 1},
		expect{line: "group redrive workers --offset 2:3 --dry-run", out: "tasks tasks 1 0"},
		expect{line: "consume tasks --exit", out: "a b c"},
		expect{line: "group redrive workers --yes", out: "tasks tasks 3 1"},
		expect{line: "group redrive workers --dry-run --format json", out: "[]"},
		expect{line: "consume tasks --exit -o 3 -f %v:%h{%k=%v}\\n", out: "copied:troupe.redriven.letter=dlq.tasks-0-0 b:troupe.redriven.letter=dlq.tasks-0-2"},
		expect{line: "group redrive workers --grep copied --yes", out: "tasks tasks 1 0"},
		expect{line: "consume tasks --exit -o 5", out: "copied"},
		expect{line: "group redrive workers --rate 0", err: "--rate", code: 2},
		// what could not be written is not passed over the next time
		expect{line: "group redrive others --letters dlq.tasks --to nowhere --yes", err: "there is no topic nowhere", code: 1},
		expect{line: "group redrive others --letters dlq.tasks --topic tasks --yes", out: "tasks tasks 1 0"},
	)
	refusals(s)
	large(s)
	forged(s)
}

// hasRead gives a share group offsets in some topics, as if it had read them.
func hasRead(s shell, group string, topics ...string) {
	s.t.Helper()
	r := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	r.GroupID = group
	for _, name := range topics {
		r.Topics = append(r.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{
			Topic: name, Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1),
		})
	}
	if answer, err := r.RequestWith(s.t.Context(), s.client()); err != nil || answer.ErrorCode != 0 {
		s.t.Fatal(answer, err)
	}
}

// forged: a topic that the group does not read is neither written nor read for a letter, and the
// letter can be passed over.
func forged(s shell) {
	client := s.client()
	s.expects(expect{line: "topic create wages --partitions 1"}, expect{line: "produce wages secret"})
	hasRead(s, "duped", "tasks")
	writeLetter(s, client, "duped", "wages", 0, nil)
	writeLetter(s, client, "duped", "wages", 0, []byte("more for me"))
	writeLetter(s, client, "duped", "tasks", 0, []byte("true"))
	const redrive = "group redrive duped --letters dlq.tasks "
	s.expects(
		expect{line: redrive + "--dry-run", err: "may be forged", code: 1},
		expect{line: redrive + "--to tasks --yes", err: "dlq.tasks-0 at 9 holds up", code: 1},
		expect{line: redrive + "--offset 10 --yes", err: "dlq.tasks-0 at 10 holds up", code: 1},
		expect{line: "group reset redrive.duped --offsets - --yes", in: "dlq.tasks,0,11\n"},
		expect{line: redrive + "--yes", out: "GONE tasks tasks 1 0"},
		expect{line: "consume wages --exit -o -1 -f %o=%v", out: "0=secret"},
	)
}

// writeLetter writes a dead letter of a record of a topic.
func writeLetter(s shell, client *kgo.Client, group, topic string, offset int, value []byte) {
	s.t.Helper()
	r := &kgo.Record{Topic: "dlq.tasks", Value: value}
	for _, h := range [][2]string{{"group", group}, {"topic", topic}, {"partition", "0"}, {"offset", fmt.Sprint(offset)}} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "__dlq.errors." + h[0], Value: []byte(h[1])})
	}
	if err := client.ProduceSync(s.t.Context(), r).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
}

// refusals: a letter that is refused is named, and tried again; those before it were written once.
func refusals(s shell) {
	client := s.client()
	s.expects(expect{line: "topic create wide --partitions 1"}, expect{line: "topic create narrow --partitions 1 --set max.message.bytes=1000"})
	hasRead(s, "hasty", "wide", "narrow")
	writeLetter(s, client, "hasty", "wide", 0, []byte("fits"))
	writeLetter(s, client, "hasty", "narrow", 0, noise(2000))
	refused := expect{line: "group redrive hasty --letters dlq.tasks --yes", err: "the letter dlq.tasks-0 at 5 could not be written to narrow: MESSAGE_TOO_LARGE", code: 1}
	s.expects(
		refused, refused,
		expect{line: "consume wide --exit -o -1 -f %o=%v", out: "0=fits"}, // once
		expect{line: "topic alter narrow --set max.message.bytes=100000"},
		expect{line: "group redrive hasty --letters dlq.tasks --yes", out: "narrow narrow 1 0"},
		expect{line: "group redrive hasty --letters dlq.tasks --dry-run --format json", out: "[]"},
	)
}

// large: letters that their topic takes one by one are not put together to more than it takes.
func large(s shell) {
	client := s.client()
	s.expects(expect{line: "topic create large-ones --partitions 1"})
	hasRead(s, "heavy", "large-ones")
	for i := range 3 {
		writeLetter(s, client, "heavy", "large-ones", i, noise(700_000))
	}
	s.expects(
		expect{line: "group redrive heavy --letters dlq.tasks --rate 10000 --yes", out: "large-ones large-ones 3 0"},
		expect{line: "consume large-ones --exit -f %o;", out: "0;1;2;"},
	)
}

// noise is what no codec makes smaller.
func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
}
