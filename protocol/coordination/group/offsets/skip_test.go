package offsets

import "testing"

func TestSkipOutlastsOnlyCommitsOfMembers(t *testing.T) {
	for _, tc := range []struct {
		by           committer
		offset, want int64
		wantSkipped  bool
	}{
		{byMember, 0, 6, true}, {byMember, 6, 6, true}, {byMember, 7, 7, false},
		{byOutsider, 2, 2, false}, {byOutsider, 5, 5, false}, {byOutsider, 7, 7, false},
	} {
		g := &Group{offsets: offsetTable{}}
		g.offsets.set(offsetKey{}, committedOffset{offset: 3})
		skipped, err := g.succeed(offsetKey{}, committedOffset{offset: 6}, bySkip)
		if err != nil {
			t.Fatal(err)
		}
		g.offsets.set(offsetKey{}, skipped)

		got, err := g.succeed(offsetKey{}, committedOffset{offset: tc.offset}, tc.by)
		if err != nil || got.offset != tc.want || got.skipped != tc.wantSkipped {
			t.Errorf("%+v: got %+v and error %v", tc, got, err)
		}
	}
}
