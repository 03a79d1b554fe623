//! Places the boxes and lines of a directed graph from left to right, after Sugiyama, Tagawa and Toda (1981). Pure.
//!
//! ```text
//! column   0      1      2      3      4
//!        ┌───┐──label─>┌───┐──label─>┌───┐
//!        │ a │         └─b─┘         │ c │
//!        └───┘──label───────────────>└───┘
//! ```
//!
//! Boxes are in the even columns. A line has a cell of its own in each column that it passes, and bends only between
//! columns. So it never crosses a box or a label. All lengths are in pixels.

/// The height that one line needs with its label.
const ROW: i32 = 52;
/// The space between two boxes in a column.
const BOX_GAP: i32 = 8;
/// The space between two columns.
const BEND: i32 = 40;
/// The columns share the width of the page, within these limits. A wider picture scrolls.
const PAGE_WIDTH: i32 = 1_130;
const COLUMN_WIDTH_MIN: i32 = 126;
const COLUMN_WIDTH_MAX: i32 = 240;
/// How often the columns are sorted in both directions.
const SWEEPS: usize = 3;

/// The indexes of two different nodes.
#[derive(Clone, Copy, Debug)]
pub struct Edge {
    pub from: usize,
    pub to: usize,
}

#[derive(Debug)]
pub struct Layout {
    pub width: i32,
    pub height: i32,
    /// The width of each box and label.
    pub column_width: i32,
    /// One for each node.
    pub boxes: Vec<Area>,
    /// One for each edge.
    pub lines: Vec<Line>,
}

#[derive(Debug)]
pub struct Line {
    /// From the border of one box to that of the other, in the direction of the edge.
    pub points: Vec<Point>,
    pub label: Area,
}

/// A part of a column.
#[derive(Clone, Copy, Debug)]
pub struct Area {
    pub center: Point,
    pub height: i32,
}

#[derive(Clone, Copy, Debug)]
pub struct Point {
    pub x: i32,
    pub y: i32,
}

/// A node, or a line where it passes a column.
#[derive(Default)]
struct Cell {
    column: usize,
    /// The cells that it is connected to.
    left: Vec<usize>,
    right: Vec<usize>,
    /// Of its center.
    y: i32,
}

struct Grid {
    /// The nodes come first.
    cells: Vec<Cell>,
    column_width: i32,
    height: i32,
}

impl Layout {
    /// An edge points to the right, unless it closes a cycle with earlier edges.
    pub fn new(nodes: usize, edges: &[Edge]) -> Self {
        let rightward = without_cycles(nodes, edges);
        let ranks = ranks(nodes, &rightward);
        let mut cells = Vec::from_iter(ranks.iter().map(|rank| Cell { column: 2 * rank, ..Cell::default() }));
        let paths = Vec::from_iter(rightward.iter().map(|edge| connect(&mut cells, *edge)));

        let mut columns = vec![Vec::new(); cells.iter().map(|cell| cell.column + 1).max().unwrap_or(1)];
        for (index, cell) in cells.iter().enumerate() {
            columns[cell.column].push(index);
        }
        let count = columns.len() as i32;
        let column_width = ((PAGE_WIDTH + BEND) / count - BEND).clamp(COLUMN_WIDTH_MIN, COLUMN_WIDTH_MAX);
        let height = columns.iter().map(|column| height_of(&cells, column)).max().unwrap_or(0);
        let mut grid = Grid { cells, column_width, height };
        for _ in 0..SWEEPS {
            for column in columns.iter_mut().rev() {
                grid.arrange(column, |cell| &cell.right);
            }
            for column in &mut columns {
                grid.arrange(column, |cell| &cell.left);
            }
        }
        Self {
            width: count * (column_width + BEND) - BEND,
            height,
            column_width,
            boxes: (0..nodes).map(|node| grid.area(node)).collect(),
            lines: edges.iter().zip(&paths).map(|(edge, path)| grid.line(*edge, path)).collect(),
        }
    }
}

/// Reverses each edge that would close a cycle.
fn without_cycles(nodes: usize, edges: &[Edge]) -> Vec<Edge> {
    let mut acyclic = Vec::<Edge>::new();
    for &Edge { from, to } in edges {
        let mut is_reached = vec![false; nodes];
        let mut open = vec![to];
        while let Some(node) = open.pop() {
            is_reached[node] = true;
            open.extend(acyclic.iter().filter(|edge| edge.from == node && !is_reached[edge.to]).map(|edge| edge.to));
        }
        acyclic.push(if is_reached[from] { Edge { from: to, to: from } } else { Edge { from, to } });
    }
    acyclic
}

/// The length of the longest path to each node.
fn ranks(nodes: usize, acyclic: &[Edge]) -> Vec<usize> {
    let mut ranks = vec![0_usize; nodes];
    for _ in 0..nodes {
        for edge in acyclic {
            ranks[edge.to] = ranks[edge.to].max(ranks[edge.from] + 1);
        }
    }
    ranks
}

/// Adds a cell in each column between two nodes. Returns all cells of the edge, from left to right.
fn connect(cells: &mut Vec<Cell>, edge: Edge) -> Vec<usize> {
    let mut path = vec![edge.from];
    for column in cells[edge.from].column + 1..cells[edge.to].column {
        path.push(cells.len());
        cells.push(Cell { column, ..Cell::default() });
    }
    path.push(edge.to);
    for pair in path.windows(2) {
        cells[pair[0]].right.push(pair[1]);
        cells[pair[1]].left.push(pair[0]);
    }
    path
}

fn height_of(cells: &[Cell], column: &[usize]) -> i32 {
    column.iter().map(|&index| cells[index].height()).sum()
}

impl Cell {
    /// A row for each line, so that the lines of a fan-out or an aggregate are straight.
    fn height(&self) -> i32 {
        ROW * self.left.len().max(self.right.len()).max(1) as i32
    }
}

impl Grid {
    /// Sorts a column by the mean position of each cell's neighbours, which avoids most crossings, and centers it.
    fn arrange(&mut self, column: &mut [usize], neighbours: fn(&Cell) -> &Vec<usize>) {
        column.sort_by_key(|&index| {
            let cell = &self.cells[index];
            let sum: i32 = neighbours(cell).iter().map(|&other| self.cells[other].y).sum();
            sum.checked_div(neighbours(cell).len() as i32).unwrap_or(cell.y)
        });
        let mut top = (self.height - height_of(&self.cells, column)) / 2;
        for &index in column.iter() {
            let cell = &mut self.cells[index];
            cell.y = top + cell.height() / 2;
            top += cell.height();
        }
    }

    fn area(&self, index: usize) -> Area {
        let cell = &self.cells[index];
        let x = cell.column as i32 * (self.column_width + BEND) + self.column_width / 2;
        Area { center: Point { x, y: cell.y }, height: cell.height() - BOX_GAP }
    }

    fn line(&self, edge: Edge, path: &[usize]) -> Line {
        let ports = path.windows(2).flat_map(|pair| [self.port(pair[0], pair[1]), self.port(pair[1], pair[0])]);
        let mut points = Vec::from_iter(ports);
        if path[0] != edge.from {
            points.reverse();
        }
        Line { points, label: self.area(path[path.len() / 2]) }
    }

    /// Where the line to a neighbour leaves a cell.
    fn port(&self, index: usize, neighbour: usize) -> Point {
        let cell = &self.cells[index];
        let is_right = cell.right.contains(&neighbour);
        let side = if is_right { &cell.right } else { &cell.left };
        let above = side.iter().filter(|&&other| self.cells[other].y < self.cells[neighbour].y).count() as i32;
        let to_border = if is_right { self.column_width / 2 } else { -self.column_width / 2 };
        Point { x: self.area(index).center.x + to_border, y: cell.y + (2 * above + 1 - side.len() as i32) * ROW / 2 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_topologies_have_straight_lines_in_the_direction_of_their_first_routes() {
        for (name, nodes, pairs, leftward) in [
            ("pair", 2, &[(1, 0)][..], 0),
            ("fan-out", 4, &[(0, 3), (0, 1), (0, 2)], 0),
            ("aggregate", 4, &[(3, 0), (1, 0), (2, 0)], 0),
            ("chain", 4, &[(2, 3), (0, 1), (1, 2)], 0),
            ("both directions", 2, &[(0, 1), (1, 0)], 1),
            ("hub", 3, &[(0, 1), (0, 2), (1, 0), (2, 0)], 2),
            ("two pairs", 4, &[(0, 3), (1, 2)], 0),
        ] {
            let layout = Layout::new(nodes, &Vec::from_iter(pairs.iter().map(|&(from, to)| Edge { from, to })));
            assert!(layout.width <= PAGE_WIDTH, "{name}: {layout:?}");
            for (index, Line { points, .. }) in layout.lines.iter().enumerate() {
                assert!(points.iter().all(|point| point.y == points[0].y), "{name}: {layout:?}");
                assert_eq!(points[0].x < points[1].x, index < pairs.len() - leftward, "{name}: {layout:?}");
            }
        }
    }

    #[test]
    fn in_each_graph_of_four_nodes_a_line_touches_only_its_boxes_and_its_label() {
        let all = (0..16).map(|number| Edge { from: number / 4, to: number % 4 }).filter(|edge| edge.from != edge.to);
        for subset in 0..1_u32 << 12 {
            let chosen = all.clone().enumerate().filter(|(index, _)| subset & (1 << index) != 0);
            let edges = Vec::from_iter(chosen.map(|(_, edge)| edge));
            let layout = Layout::new(4, &edges);
            let areas = Vec::from_iter(layout.boxes.iter().chain(layout.lines.iter().map(|line| &line.label)));
            for (index, (edge, line)) in edges.iter().zip(&layout.lines).enumerate() {
                let mut touched = Vec::new();
                for point in &line.points {
                    assert!((0..layout.width).contains(&point.x) && (0..layout.height).contains(&point.y), "{edges:?}");
                    touched.extend((0..areas.len()).filter(|&area| {
                        let Area { center, height } = *areas[area];
                        (point.x - center.x).abs() <= layout.column_width / 2
                            && (point.y - center.y).abs() <= height / 2
                    }));
                }
                assert_eq!(touched, [edge.from, 4 + index, 4 + index, edge.to], "{edges:?}");
            }
        }
    }
}
