//! The geospatial commands. A location is a member of a sorted set whose score is a 52-bit [geohash](area).

mod area;

use super::{store_scores, zadd};
use crate::protocol::{
    Args, ErrorReply, Output, Result, ToReply, choice, float, is, saturating_usize,
};
use crate::store::Store;
use crate::types::zset::SortedSet;
use area::{Point, Shape};

fn parse_point(longitude: &[u8], latitude: &[u8]) -> Result<Point> {
    let parse = |text| float(text).ok_or(ErrorReply::NOT_FLOAT);
    let [longitude, latitude] = [parse(longitude)?, parse(latitude)?];
    let point = Point([longitude, latitude]);
    if !point.is_on_map() {
        return Err(
            format!("ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}").into(),
        );
    }
    Ok(point)
}

fn write_point(Point(parts): Point, out: &mut dyn Output) {
    out.array(2);
    for part in parts {
        let text = format!("{part:.17}");
        let text = text.trim_end_matches('0').trim_end_matches('.');
        out.number(if text == "-0" { "0" } else { text });
    }
}

pub(crate) fn geoadd(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let is_option = |arg: &&&[u8]| ["nx", "xx", "ch"].iter().any(|option| is(arg, option));
    let options = args[1..].iter().take_while(is_option).count();
    let (options, points) = args.split_at(1 + options);
    let (points, rest) = points.as_chunks::<3>();
    let has = |name| options[1..].iter().any(|option| is(option, name));
    if !rest.is_empty() || has("nx") && has("xx") {
        return Err(ErrorReply::SYNTAX);
    }

    // The rest is a `ZADD` with geohashes as scores.
    let scores = points.iter().map(|[longitude, latitude, _]| {
        parse_point(longitude, latitude).map(|point| point.score().to_string())
    });
    let scores = scores.collect::<Result<Vec<String>>>()?;
    let mut args = options.to_vec();
    args.extend(
        scores
            .iter()
            .zip(points)
            .flat_map(|(score, [.., member])| [score.as_bytes(), member]),
    );
    zadd(store, &args, out)
}

fn point_of(set: Option<&SortedSet>, member: &[u8]) -> Option<Point> {
    set?.score(member).map(Point::of_score)
}

pub(crate) fn geopos(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let set = store.part::<SortedSet>(args[0])?;
    out.array(args.len() - 1);
    for member in &args[1..] {
        match point_of(set, member) {
            Some(point) => write_point(point, out),
            None => out.null_array(),
        }
    }
    Ok(())
}

pub(crate) fn geohash(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let set = store.part::<SortedSet>(args[0])?;
    out.array(args.len() - 1);
    for member in &args[1..] {
        point_of(set, member)
            .map(|point| point.geohash().to_vec())
            .write_to(out);
    }
    Ok(())
}

/// Parses a unit of length, and returns its size in metres.
fn parse_unit(arg: &[u8]) -> Result<f64> {
    let units = [("m", 1.0), ("km", 1000.0), ("ft", 0.3048), ("mi", 1609.34)];
    choice(arg, &units).ok_or(ErrorReply::new(
        "ERR unsupported unit provided. please use M, KM, FT, MI",
    ))
}

/// Writes a distance with four decimal places.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the Earth is small enough"
)]
fn write_distance(distance: f64, out: &mut dyn Output) {
    let parts = (distance * 10_000.0).round_ties_even() as u64;
    out.bulk(format!("{}.{:04}", parts / 10_000, parts % 10_000).as_bytes());
}

pub(crate) fn geodist(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let unit = match &args[3..] {
        [] => 1.0,
        [arg] => parse_unit(arg)?,
        _ => return Err(ErrorReply::SYNTAX),
    };
    let set = store.part::<SortedSet>(args[0])?;
    match (point_of(set, args[1]), point_of(set, args[2])) {
        (Some(one), Some(other)) => write_distance(one.distance(other) / unit, out),
        _ => out.null(),
    }
    Ok(())
}

/// A command that searches an area. They differ in their syntax.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SearchCommand {
    /// `GEORADIUS`: the centre and the radius follow the key.
    Radius,
    /// `GEORADIUSBYMEMBER`: a member and the radius follow the key.
    RadiusByMember,
    /// `GEOSEARCH`: the area is given as options.
    Search,
    /// `GEOSEARCHSTORE`: the key for the result comes first, and the area is given as options.
    SearchStore,
}

/// A parsed geospatial search. `set` is `None` if the key is missing.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option")]
struct Search<'a, 'b> {
    set: Option<&'a SortedSet>,
    centre: Option<Point>,
    by_member: bool,
    shape: Option<Shape>,
    /// The unit of distances, in metres.
    unit: f64,
    with_distance: bool,
    with_hash: bool,
    with_point: bool,
    /// True for `DESC`, false for `ASC`, and `None` without either.
    is_descending: Option<bool>,
    count: Option<usize>,
    /// True for `ANY`: the search stops after `count` matches, which need not be the closest.
    is_any: bool,
    /// The key for the result.
    target: Option<&'b [u8]>,
    stores_distance: bool,
}

struct GeoMatch<'a> {
    member: &'a [u8],
    score: f64,
    point: Point,
    /// In metres.
    distance: f64,
}

impl<'a, 'b> Search<'a, 'b> {
    /// Parses the arguments of a search. `can_store` allows the options `STORE` and `STOREDIST` of `GEORADIUS`.
    fn parse(
        store: &'a Store,
        command: SearchCommand,
        can_store: bool,
        args: &[&'b [u8]],
    ) -> Result<Self> {
        let (target, args) = match command {
            SearchCommand::SearchStore => (Some(args[0]), &args[1..]),
            _ => (None, args),
        };
        let mut search = Self {
            set: store.part::<SortedSet>(args[0])?,
            target,
            ..Self::default()
        };

        let is_search = matches!(command, SearchCommand::Search | SearchCommand::SearchStore);
        let mut args = match command {
            SearchCommand::Radius => {
                search.parse_area(b"fromlonlat", &args[1..])?;
                search.parse_area(b"byradius", &args[3..])?;
                &args[5..]
            }
            SearchCommand::RadiusByMember => {
                search.parse_area(b"frommember", &args[1..])?;
                if search.set.is_some() {
                    search.parse_area(b"byradius", &args[2..])?;
                }
                &args[4..]
            }
            SearchCommand::Search | SearchCommand::SearchStore => &args[1..],
        };

        while let Some((option, rest)) = args.split_first() {
            let mut used = if is_search {
                search.parse_area(option, rest)?
            } else {
                0
            };
            let stores_distance = is(option, "storedist");
            if command == SearchCommand::SearchStore && stores_distance {
                search.stores_distance = true;
            } else if can_store
                && !is_search
                && !rest.is_empty()
                && (stores_distance || is(option, "store"))
            {
                search.target = Some(rest[0]);
                search.stores_distance = stores_distance;
                used = 1;
            } else if used == 0 {
                used = search.parse_option(option, rest)?;
            }
            args = &rest[used..];
        }

        let name = match command {
            SearchCommand::Search => Some("GEOSEARCH"),
            SearchCommand::SearchStore => Some("GEOSEARCHSTORE"),
            SearchCommand::Radius | SearchCommand::RadiusByMember => None,
        };
        search.check(name)?;
        Ok(search)
    }

    /// Parses the arguments of a centre or shape option. Returns their number, or 0 for another option.
    fn parse_area(&mut self, option: &[u8], rest: &[&[u8]]) -> Result<usize> {
        let length = |text: &[u8], name: &str| {
            float(text).ok_or_else(|| ErrorReply::from(format!("ERR need numeric {name}")))
        };
        Ok(match (rest, self.shape) {
            ([member, ..], _)
                if is(option, "frommember") && (self.by_member || self.centre.is_none()) =>
            {
                // Nothing is found in a missing set, so any point will do there.
                let point = if self.set.is_some() {
                    point_of(self.set, member)
                } else {
                    Some(Point([0.0; 2]))
                };
                self.centre = Some(point.ok_or("ERR could not decode requested zset member")?);
                self.by_member = true;
                1
            }
            ([longitude, latitude, ..], _) if is(option, "fromlonlat") && !self.by_member => {
                self.centre = Some(parse_point(longitude, latitude)?);
                2
            }
            ([radius, arg, ..], None | Some(Shape::Circle { .. })) if is(option, "byradius") => {
                let radius = length(radius, "radius")?;
                if radius < 0.0 {
                    return Err("ERR radius cannot be negative".into());
                }
                self.unit = parse_unit(arg)?;
                self.shape = Some(Shape::Circle {
                    radius: radius * self.unit,
                });
                2
            }
            ([width, height, arg, ..], None | Some(Shape::Box { .. })) if is(option, "bybox") => {
                let width = length(width, "width")?;
                let height = length(height, "height")?;
                if width < 0.0 || height < 0.0 {
                    return Err("ERR height or width cannot be negative".into());
                }
                self.unit = parse_unit(arg)?;
                self.shape = Some(Shape::Box {
                    width: width * self.unit,
                    height: height * self.unit,
                });
                3
            }
            _ => 0,
        })
    }

    /// Parses an option of the result. Returns the number of arguments after it.
    fn parse_option(&mut self, option: &[u8], rest: &[&[u8]]) -> Result<usize> {
        match () {
            () if is(option, "withdist") => self.with_distance = true,
            () if is(option, "withhash") => self.with_hash = true,
            () if is(option, "withcoord") => self.with_point = true,
            () if is(option, "any") => self.is_any = true,
            () if is(option, "asc") => self.is_descending = Some(false),
            () if is(option, "desc") => self.is_descending = Some(true),
            () if is(option, "count") && !rest.is_empty() => {
                let count = saturating_usize(rest[0])?;
                if count == 0 {
                    return Err("ERR COUNT must be > 0".into());
                }
                self.count = Some(count);
                return Ok(1);
            }
            () => return Err(ErrorReply::SYNTAX),
        }
        Ok(0)
    }

    /// Fails if options are missing or conflict. `name` is the command's name, if the command takes the area
    /// as options.
    fn check(&self, name: Option<&str>) -> Result {
        let fail = |text: String| Err(format!("ERR {text}").into());
        if self.target.is_some() && (self.with_distance || self.with_hash || self.with_point) {
            let name = name.unwrap_or("STORE option in GEORADIUS");
            return fail(format!(
                "{name} is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
            ));
        }
        if let Some(name) = name
            && (self.centre.is_none() || self.shape.is_none())
        {
            let options = if self.centre.is_none() {
                "FROMMEMBER or FROMLONLAT"
            } else {
                "BYRADIUS and BYBOX"
            };
            return fail(format!(
                "exactly one of {options} can be specified for {name}"
            ));
        }
        if self.is_any && self.count.is_none() {
            return fail("the ANY argument requires COUNT argument".to_owned());
        }
        Ok(())
    }

    /// Returns the members in the area, sorted and limited as the options ask.
    fn run(&self) -> Vec<GeoMatch<'a>> {
        let (Some(set), Some(centre), Some(shape)) = (self.set, self.centre, self.shape) else {
            return Vec::new();
        };

        let members = shape.scores(centre).into_iter().flat_map(|[from, until]| {
            set.range(set.count(|_, score| score < from)..set.count(|_, score| score < until))
        });
        let found = members.filter_map(|(member, score)| {
            let point = Point::of_score(score);
            Some(GeoMatch {
                member,
                score,
                point,
                distance: shape.distance(centre, point)?,
            })
        });

        let max = self.count.unwrap_or(usize::MAX);
        let mut found: Vec<_> = found
            .take(if self.is_any { max } else { usize::MAX })
            .collect();

        // With `COUNT` and without `ANY`, the default order is `ASC`.
        let order = self
            .is_descending
            .or((self.count.is_some() && !self.is_any).then_some(false));
        if let Some(is_descending) = order {
            found.sort_by(|one, other| {
                let order = one.distance.total_cmp(&other.distance);
                if is_descending {
                    order.reverse()
                } else {
                    order
                }
            });
        }
        found.truncate(max);
        found
    }

    /// Runs the search, and writes the reply.
    fn write(&self, out: &mut dyn Output) {
        let found = self.run();
        let parts = [self.with_distance, self.with_hash, self.with_point];
        let parts = parts.into_iter().filter(|part| *part).count();

        out.array(found.len());
        for one in &found {
            if parts > 0 {
                out.array(1 + parts);
            }
            out.bulk(one.member);
            if self.with_distance {
                write_distance(one.distance / self.unit, out);
            }
            if self.with_hash {
                #[expect(clippy::cast_possible_truncation, reason = "a geohash has 52 bits")]
                out.integer(one.score as i64);
            }
            if self.with_point {
                write_point(one.point, out);
            }
        }
    }
}

/// Returns the index in `args` of the destination key of `GEORADIUS` or `GEORADIUSBYMEMBER`: the argument after the
/// last `STORE` or `STOREDIST`.
pub(crate) fn target(args: &[&[u8]]) -> Option<usize> {
    let mut args = args.iter().enumerate().skip(4);
    let mut target = None;
    while let Some((at, arg)) = args.next() {
        if (is(arg, "store") || is(arg, "storedist")) && args.next().is_some() {
            target = Some(at + 1);
        }
    }
    target
}

/// Replies with the members in an area, or stores them.
pub(crate) fn search(
    store: &mut Store,
    args: Args<'_>,
    command: SearchCommand,
    out: &mut dyn Output,
) -> Result {
    let search = Search::parse(store, command, true, args)?;
    let Some(target) = search.target else {
        search.write(out);
        return Ok(());
    };

    let found = search.run().into_iter().map(|one| {
        let value = if search.stores_distance {
            one.distance / search.unit
        } else {
            one.score
        };
        (one.member.to_vec(), value)
    });
    let members: Vec<_> = found.collect();
    let event = if command == SearchCommand::SearchStore {
        "geosearchstore"
    } else {
        "georadiusstore"
    };
    store_scores(store, target, &members, event, out)
}

/// Replies with the members in an area, for the read-only commands, which reject `STORE`.
pub(crate) fn search_only(
    store: &Store,
    args: Args<'_>,
    command: SearchCommand,
    out: &mut dyn Output,
) -> Result {
    Search::parse(store, command, false, args)?.write(out);
    Ok(())
}
