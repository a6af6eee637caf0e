package console

import "fmt"

// Numbers of color and dash classes in style.css.
const paletteColors, dashPatterns = 10, 3

// nodeColor returns the color that a node has on every page. Node 1 has the first color.
func nodeColor(id int32) int { return (int(id) + paletteColors - 1) % paletteColors }

// lineStyles counts the lines of one chart by color. The zero value is an empty chart.
type lineStyles [paletteColors]int

// next returns the CSS classes for another line. Lines of the same color get different dashes.
func (s *lineStyles) next(color int) string {
	dash := s[color] % dashPatterns
	s[color]++
	return fmt.Sprintf("color%d dash%d", color, dash)
}
