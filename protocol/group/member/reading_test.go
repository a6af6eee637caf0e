package member

import "testing"

// What a group reads is the same in whichever order its members are looked at.
func TestWhatIsReadHasNoOrder(t *testing.T) {
	regex := "t.*"
	known := map[string]*Matches{regex: {Topics: []string{"t1", "t2", "t3"}}}
	alone, names := &Subscriber{Regex: &regex}, &Subscriber{Regex: &regex, Topics: []string{"u"}}
	for _, all := range [][]*Subscriber{{alone, names, alone}, {names, alone, alone}, {alone, alone, names}} {
		if n := TopicsRead(all, known); n != 7 {
			t.Errorf("%d topics are gone through, want those of the expression twice, and one", n)
		}
	}
}
