package batch

import "testing"

func TestCheckStored(t *testing.T) {
	edited := func(at int, value byte) Batch {
		b := Build([]Record{{Value: []byte("v")}})
		b[at] = value
		b.SetCRC()
		return b
	}
	corrupt := Empty(0, 1, 0)
	corrupt[crcAt]++
	for name, c := range map[string]struct {
		batch Batch
		valid bool
	}{
		"marker":             {Marker{ProducerID: 1}.Batch(1), true},
		"empty":              {Empty(5, 9, 0), true},
		"compacted":          {edited(deltaAt+3, 9), true},
		"delete horizon":     {edited(attributeAt+1, deleteHorizonBit), true},
		"checksum":           {corrupt, false},
		"negative offset":    {edited(0, 0x80), false},
		"huge offset":        {edited(0, 0x7f), false},
		"negative delta":     {edited(deltaAt, 0x80), false},
		"excess records":     {edited(countAt+3, 2), false},
		"codec":              {edited(attributeAt+1, 5), false},
		"compressed control": {edited(attributeAt+1, controlBit|1), false},
		"no producer":        {edited(attributeAt+1, transactionalBit), false},
	} {
		if err := c.batch.CheckStored(); (err == nil) != c.valid {
			t.Errorf("%s: CheckStored() = %v, want valid = %t", name, err, c.valid)
		}
	}
}
