package node

import "testing"

func TestConcurrencyFollowsMachine(t *testing.T) {
	const gib = 1 << 30
	smallest := concurrency{userCompactions: 1, ioDepth: 8, largeRestores: 4}
	largest := concurrency{userCompactions: 8, ioDepth: 64, largeRestores: 16}
	tests := []struct {
		name   string
		cores  int
		memory int64
		want   concurrency
	}{
		{name: "unknown cores, as in the simulator", memory: 64 * gib, want: smallest},
		{name: "unknown memory", cores: 32, want: smallest},
		{name: "two cores", cores: 2, memory: 64 * gib, want: smallest},
		{name: "four cores", cores: 4, memory: 64 * gib, want: smallest},
		{name: "very little memory", cores: 32, memory: 128 << 20, want: smallest},
		{
			name: "limited by memory", cores: 32, memory: gib / 2,
			want: concurrency{userCompactions: 1, ioDepth: 32, largeRestores: 8},
		},
		{
			name: "memory for two key maps", cores: 32, memory: 5 * gib,
			want: concurrency{userCompactions: 2, ioDepth: 64, largeRestores: 16},
		},
		{
			name: "limited by cores", cores: 16, memory: 64 * gib,
			want: concurrency{userCompactions: 4, ioDepth: 32, largeRestores: 8},
		},
		{name: "large", cores: 32, memory: 16 * gib, want: largest},
		{name: "very large", cores: 256, memory: 1024 * gib, want: largest},
	}

	for _, test := range tests {
		if got := concurrencyFor(test.cores, test.memory); got != test.want {
			t.Errorf("%s: got %+v, want %+v", test.name, got, test.want)
		}
	}
}
