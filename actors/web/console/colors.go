package console

import (
	"fmt"
	"hash/crc32"
)

// Numbers of color and dash classes in style.css.
const paletteColors, dashPatterns = 10, 3

// neutralColor is the gray at the end of the palette.
const neutralColor = paletteColors - 1

// nodeColor returns the color that a node has on every page. Node 1 has the first color.
func nodeColor(id int32) int { return (int(id) + paletteColors - 1) % paletteColors }

// nameColor returns the color that a topic or group has in every chart. It is a hash of the name,
// so two series can have the same color.
func nameColor(name string) int { return int(crc32.ChecksumIEEE([]byte(name)) % paletteColors) }

// lineStyles counts the lines of one chart by color. The zero value is an empty chart.
type lineStyles [paletteColors]int

// next returns the CSS classes for another line. Lines of the same color get different dashes.
func (s *lineStyles) next(color int) string {
	dash := s[color] % dashPatterns
	s[color]++
	return fmt.Sprintf("color%d dash%d", color, dash)
}
