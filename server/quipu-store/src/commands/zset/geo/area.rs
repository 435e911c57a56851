//! Geohashes, distances, and the score ranges that cover a search area. A *cell* here is a rectangle on the map.
//!
//! A grid divides the map. The score of a point is the number of its cell in the finest grid: the bits of the
//! column and the row, alternating. So the points in a cell of a coarser grid have consecutive scores.

#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "cells are small positive numbers"
)]
#![expect(clippy::cast_precision_loss, reason = "a score has 52 bits")]

use std::f64::consts::{FRAC_PI_2, PI};

use libm::{asin, cos, sin};

/// Bits of a column or row in the finest grid.
const BITS: u32 = 26;

/// Largest longitude and latitude. The projection of web maps ends there, too.
const MAX_COORDINATES: [f64; 2] = [180.0, 85.051_128_78];

/// Mean radius of the Earth, in metres.
const RADIUS: f64 = 6_372_797.560_856;

/// Half the length of the equator on web maps, in metres.
const HALF_EQUATOR: f64 = 20_037_726.37;

/// A degree in radians.
const DEGREE: f64 = PI / 180.0;

/// The offsets of a cell and of its eight neighbours, as column and row, in the order in which Redis searches them.
const AROUND: [[i64; 2]; 9] = [
    [0, 0],
    [0, 1],
    [0, -1],
    [1, 0],
    [-1, 0],
    [1, 1],
    [-1, 1],
    [1, -1],
    [-1, -1],
];

/// A longitude and a latitude, in degrees.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Point(pub(crate) [f64; 2]);

impl Point {
    pub(crate) fn is_on_map(self) -> bool {
        self.0
            .iter()
            .zip(MAX_COORDINATES)
            .all(|(part, max)| part.abs() <= max)
    }

    /// Returns the middle of the cell that a score stands for.
    pub(crate) fn of_score(score: f64) -> Self {
        let bits = score as u64;
        let middle = |cell: u64, max: f64| {
            let edge = |cell: u64| cell as f64 / f64::from(1 << BITS) * (2.0 * max) - max;
            f64::midpoint(edge(cell), edge(cell + 1)).clamp(-max, max)
        };
        let cell = [every_second(bits >> 1), every_second(bits)];
        Self([0, 1].map(|at| middle(cell[at], MAX_COORDINATES[at])))
    }

    /// Returns the point's score: the number of its cell in the finest grid.
    pub(crate) fn score(self) -> f64 {
        self.cell(MAX_COORDINATES) as f64
    }

    /// Returns the standard base-32 geohash, for `GEOHASH`. Unlike the score, it covers latitudes up to the poles.
    pub(crate) fn geohash(self) -> [u8; 11] {
        let bits = self.cell([180.0, 90.0]);
        let char_at =
            |at| b"0123456789bcdefghjkmnpqrstuvwxyz"[(bits >> (47 - 5 * at) & 31) as usize];
        // The last character would need more bits.
        std::array::from_fn(|at| if at < 10 { char_at(at) } else { b'0' })
    }

    /// Returns the number of the point's cell in the finest grid of a map with these limits.
    fn cell(self, max: [f64; 2]) -> u64 {
        let part =
            |at: usize| ((self.0[at] + max[at]) / (2.0 * max[at]) * f64::from(1 << BITS)) as u64;
        interleave([part(0), part(1)])
    }

    /// Returns the great-circle distance in metres, by the haversine formula.
    pub(crate) fn distance(self, other: Self) -> f64 {
        let [one, other] = [self, other].map(|point| point.0.map(|part| part * DEGREE));
        let half = |at: usize| sin((other[at] - one[at]) / 2.0);
        let longitude = half(0);
        if longitude == 0.0 {
            return RADIUS * (other[1] - one[1]).abs();
        }
        let square = half(1) * half(1) + cos(one[1]) * cos(other[1]) * longitude * longitude;
        2.0 * RADIUS * asin(square.sqrt())
    }
}

/// Returns the number of a cell: the bits of its column and row, alternating.
fn interleave([column, row]: [u64; 2]) -> u64 {
    (0..32).fold(0, |all, bit| {
        all | (column >> bit & 1) << (2 * bit + 1) | (row >> bit & 1) << (2 * bit)
    })
}

/// Returns every second bit, beginning with the lowest.
fn every_second(bits: u64) -> u64 {
    (0..32).fold(0, |joined, bit| joined | (bits >> (2 * bit) & 1) << bit)
}

/// The shape of an area. All lengths are in metres.
#[derive(Clone, Copy)]
pub(crate) enum Shape {
    Circle { radius: f64 },
    Box { width: f64, height: f64 },
}

impl Shape {
    /// Returns the distance from the centre to a point, in metres, or `None` if the point lies outside the area.
    pub(crate) fn distance(self, centre: Point, point: Point) -> Option<f64> {
        let [longitude, latitude] = centre.0;
        let [_, point_latitude] = point.0;
        let is_inside = match self {
            Self::Circle { radius } => centre.distance(point) <= radius,
            Self::Box { width, height } => {
                RADIUS * (latitude * DEGREE - point_latitude * DEGREE).abs() <= height / 2.0
                    && point.distance(Point([longitude, point_latitude])) <= width / 2.0
            }
        };
        is_inside.then(|| centre.distance(point))
    }

    /// Returns half-open score ranges that cover the area: those of the centre's cell in a grid whose cells are about
    /// as large as the area, and of its neighbours.
    ///
    /// Their order is that of Redis, because `ANY` takes the first members.
    pub(crate) fn scores(self, centre: Point) -> Vec<[f64; 2]> {
        let reach = self.reach(centre.0[1]);
        let mut grid = Grid::new(self.bits(centre.0[1]), centre);
        // Like Redis, use a coarser grid if this cell is at the edge of the map.
        if grid.is_at_end() || !grid.covers(reach, false) {
            grid = Grid::new(grid.bits - 1, centre);
        }
        while !grid.covers(reach, true) {
            grid = Grid::new(grid.bits - 1, centre);
        }
        grid.scores(reach)
    }

    /// Returns half the width and half the height.
    const fn halves(self) -> [f64; 2] {
        match self {
            Self::Circle { radius } => [radius; 2],
            Self::Box { width, height } => [width / 2.0, height / 2.0],
        }
    }

    /// Returns the degrees of longitude and latitude from the centre to the edges of the area.
    fn reach(self, latitude: f64) -> [f64; 2] {
        let [width, height] = self.halves().map(|length| length / RADIUS);
        // The area is widest, in degrees, at its edge that is closer to a pole.
        let edge = latitude.abs() * DEGREE + height;
        if edge >= FRAC_PI_2 || width >= PI {
            return [MAX_COORDINATES[0], height / DEGREE];
        }
        let widest = 2.0 * asin((sin(width / 2.0) / cos(edge)).min(1.0));
        [widest.max(width / cos(edge)) / DEGREE, height / DEGREE]
    }

    /// Returns the precision of the first grid to try, in bits of a column or row. This is Redis's estimate.
    fn bits(self, latitude: f64) -> u32 {
        let mut radius = match self {
            Self::Circle { radius } => radius,
            Self::Box { width, height } => (width / 2.0).hypot(height / 2.0),
        };
        let mut bits = if radius == 0.0 { BITS + 4 } else { 0 };
        while radius < HALF_EQUATOR && bits < BITS + 4 {
            radius *= 2.0;
            bits += 1;
        }
        let near_pole = u32::from(latitude.abs() > 66.0) + u32::from(latitude.abs() > 80.0);
        bits.saturating_sub(1 + near_pole).clamp(1, BITS)
    }
}

/// A grid, and the cell that contains the centre of an area. In each pair, index 0 is the longitude.
struct Grid {
    /// The number of bits of a column or row.
    bits: u32,
    /// The column and row of the centre's cell.
    cell: [i64; 2],
    /// The width and height of a cell, in degrees.
    size: [f64; 2],
    /// Degrees from the centre to both edges of its cell.
    edges: [[f64; 2]; 2],
}

impl Grid {
    fn new(bits: u32, centre: Point) -> Self {
        let size = MAX_COORDINATES.map(|max| 2.0 * max / f64::from(1 << bits));
        let point: [f64; 2] = std::array::from_fn(|at| centre.0[at] + MAX_COORDINATES[at]);
        let cell = std::array::from_fn(|at| ((point[at] / size[at]) as i64).min((1 << bits) - 1));
        let edges = std::array::from_fn(|at| {
            let before = point[at] - cell[at] as f64 * size[at];
            [before, size[at] - before]
        });
        Self {
            bits,
            cell,
            size,
            edges,
        }
    }

    /// Returns the index of the last column or row.
    const fn last(&self) -> i64 {
        (1 << self.bits) - 1
    }

    /// Returns true if the centre's cell is at the edge of the map. Always false for the coarsest grid.
    fn is_at_end(&self) -> bool {
        self.bits > 1
            && self
                .cell
                .iter()
                .any(|cell| *cell == 0 || *cell == self.last())
    }

    /// Returns true if the cell and its neighbours contain everything within `reach` degrees of the centre, or if
    /// the grid is the coarsest. With `clips`, reaching the northern or southern edge of the map is enough.
    fn covers(&self, reach: [f64; 2], clips: bool) -> bool {
        let reaches = |at: usize, side: usize| self.edges[at][side] + self.size[at] >= reach[at];
        let first = clips && self.cell[1] <= 1;
        let last = clips && self.cell[1] >= self.last() - 1;
        let all = [
            reaches(0, 0),
            reaches(0, 1),
            first || reaches(1, 0),
            last || reaches(1, 1),
        ];
        self.bits == 1 || all == [true; 4]
    }

    /// Returns the ranges of scores of the cell and of its neighbours up to this distance, in degrees.
    fn scores(&self, reach: [f64; 2]) -> Vec<[f64; 2]> {
        let mut found: Vec<u64> = Vec::new();
        for step in AROUND {
            let is_reached = (0..2).all(|at| match step[at] {
                -1 => self.edges[at][0] < reach[at],
                1 => self.edges[at][1] < reach[at],
                _ => true,
            });
            let row = self.cell[1] + step[1];
            if is_reached && (0..=self.last()).contains(&row) {
                // Longitudes wrap around.
                let column = (self.cell[0] + step[0]).rem_euclid(1 << self.bits);
                let cell = interleave([column as u64, row as u64]);
                if !found.contains(&cell) {
                    found.push(cell);
                }
            }
        }

        let score = |cell: u64| (cell << (2 * (BITS - self.bits))) as f64;
        found
            .into_iter()
            .map(|cell| [score(cell), score(cell + 1)])
            .collect()
    }
}
