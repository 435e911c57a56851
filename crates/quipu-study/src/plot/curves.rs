//! Keeps the curves of a chart from hiding each other. Curves that coincide become one curve with all their names.
//! Curves that only partly overlap are moved apart by a few pixels.

/// The smallest vertical distance between two curves, in pixels.
const GAP: f64 = 4.0;
/// Curves that are nowhere further apart than this many pixels are drawn as one.
const SAME: f64 = 1.5;

/// A line in pixels.
pub(super) struct Curve {
    pub(super) name: String,
    pub(super) colour: usize,
    pub(super) points: Vec<(f64, f64)>,
}

impl Curve {
    fn coincides_with(&self, other: &Self) -> bool {
        let is_near = |(a, b): (&(f64, f64), &(f64, f64))| {
            (a.0 - b.0).abs() < SAME && (a.1 - b.1).abs() < SAME
        };
        self.points.len() == other.points.len()
            && self.points.iter().zip(&other.points).all(is_near)
    }

    fn mean_height(&self) -> f64 {
        self.points.iter().map(|(_, y)| y).sum::<f64>() / self.points.len() as f64
    }
}

/// Merges the curves that coincide, and orders all from top to bottom.
pub(super) fn merge_coinciding(curves: Vec<Curve>) -> Vec<Curve> {
    let mut distinct: Vec<Curve> = Vec::new();
    for curve in curves {
        match distinct
            .iter_mut()
            .find(|other| other.coincides_with(&curve))
        {
            Some(other) => other.name = format!("{} = {}", other.name, curve.name),
            None => distinct.push(curve),
        }
    }
    distinct.sort_by(|one, other| one.mean_height().total_cmp(&other.mean_height()));
    distinct
}

/// Moves each point that is too close to a point of an earlier curve downwards. Returns true if any has moved.
pub(super) fn separate(curves: &mut [Curve]) -> bool {
    let mut occupied: Vec<(f64, f64)> = Vec::new();
    let mut is_moved = false;
    for curve in curves {
        for (x, y) in &mut curve.points {
            while let Some(other) = occupied
                .iter()
                .find(|other| (other.0 - *x).abs() < 0.1 && (other.1 - *y).abs() < GAP - 0.1)
            {
                *y = other.1 + GAP;
                is_moved = true;
            }
        }
        occupied.extend(&curve.points);
    }
    is_moved
}
