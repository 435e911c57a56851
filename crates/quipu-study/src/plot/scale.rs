//! The axis of a chart: the mapping from values to pixels, and the ticks.

/// A linear or logarithmic axis.
pub(super) struct Scale {
    is_logarithmic: bool,
    /// The values at both ends; of a logarithmic axis, their logarithms.
    range: (f64, f64),
    /// The pixels at both ends.
    pixels: (f64, f64),
}

impl Scale {
    /// An axis from the smallest to the largest of `values`. A logarithmic one ignores values that are not positive.
    pub(super) fn over(values: &[f64], is_logarithmic: bool, pixels: (f64, f64)) -> Self {
        let mut low = f64::INFINITY;
        let mut high = f64::NEG_INFINITY;
        for &value in values {
            let value = if is_logarithmic {
                libm::log10(value)
            } else {
                value
            };
            if value.is_finite() {
                low = low.min(value);
                high = high.max(value);
            }
        }

        let range = if low.is_finite() {
            (low, high.max(low + 1e-3))
        } else {
            (0.0, 1.0)
        };
        Self {
            is_logarithmic,
            range,
            pixels,
        }
    }

    /// Adds room at both ends of a logarithmic axis. A linear one gets room at the top, and extends down to zero.
    pub(super) fn with_margin(self) -> Self {
        let (low, high) = self.range;
        let range = if self.is_logarithmic {
            (low - 0.2, high + 0.2)
        } else {
            (low.min(0.0), high * 1.06 + 1e-3)
        };
        Self { range, ..self }
    }

    /// The position of a value. Values beyond an end are drawn at that end.
    pub(super) fn pixel(&self, value: f64) -> f64 {
        let value = if self.is_logarithmic {
            libm::log10(value.max(f64::MIN_POSITIVE))
        } else {
            value
        };
        let share = (value - self.range.0) / (self.range.1 - self.range.0);
        self.pixels.0 + share.clamp(0.0, 1.0) * (self.pixels.1 - self.pixels.0)
    }

    /// The pixel positions and labels of the ticks. A logarithmic axis has one at each power of ten, up to ten ticks.
    /// A linear axis has at most seven intervals, each 1, 2 or 5 times a power of ten.
    pub(super) fn ticks(&self) -> Vec<(f64, String)> {
        let (low, high) = self.range;
        let power = libm::exp10(libm::log10((high - low) / 7.0).floor());
        let round_step = [1.0, 2.0, 5.0]
            .into_iter()
            .map(|factor| factor * power)
            .find(|step| (high - low) / step < 7.1);
        let step = if self.is_logarithmic {
            1.0
        } else {
            round_step.unwrap_or(10.0 * power)
        };

        let multiples = (0..10).map(|index| ((low / step).ceil() + f64::from(index)) * step);
        let tick = |at: f64| {
            let value = if self.is_logarithmic {
                libm::exp10(at)
            } else {
                at
            };
            (self.pixel(value), short_label(value))
        };
        multiples
            .filter(|at| *at <= high + 1e-9)
            .map(tick)
            .collect()
    }
}

/// A number in short form: 0.5, 20, 3k.
fn short_label(value: f64) -> String {
    let (value, unit) = match value.abs() {
        1e6.. => (value / 1e6, "M"),
        1e3.. => (value / 1e3, "k"),
        // Adding zero turns -0.0 into 0.0.
        _ => (value + 0.0, ""),
    };
    format!(
        "{}{unit}",
        format!("{value:.3}")
            .trim_end_matches('0')
            .trim_end_matches('.')
    )
}
