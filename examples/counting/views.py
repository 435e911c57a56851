import zlib

from sites import Site, count_once

# The keys of a transaction share a hash tag. Several tags spread the videos over the shards.
GROUPS = [f"views:{{{number}}}" for number in range(16)]


def group_of(video: str) -> str:
    return GROUPS[zlib.crc32(video.encode()) % len(GROUPS)]


def count_view(site: Site, view_id: str, video: str, user: str, period: str) -> None:
    group = group_of(video)
    count_once(
        site,
        f"{group}:ids",
        view_id,
        ["INCR", f"{group}:total:{video}"],
        ["QUIPU.WINDOW", "ADD", f"{group}:recent:{video}", 1],
        ["ZINCRBY", f"{group}:top", 1, video],
        ["PFADD", f"{group}:viewers:{video}:{period}", user],
    )


def read_views(site: Site, video: str, period: str, seconds: int = 3600) -> tuple[int, int, int]:
    """Returns all views, those of the last seconds, and the unique viewers of a period."""
    group = group_of(video)
    batch = site.pipeline(transaction=True)
    batch.get(f"{group}:total:{video}")
    batch.execute_command("QUIPU.WINDOW", "COUNT", f"{group}:recent:{video}", "LAST", seconds)
    batch.execute_command("PFCOUNT", f"{group}:viewers:{video}:{period}")  # A cluster's pipeline lacks pfcount().
    total, recent, viewers = batch.execute()
    return int(total or 0), recent, viewers


def leaderboard(site: Site, size: int) -> list[tuple[int, str]]:
    batch = site.pipeline(transaction=False)
    for group in GROUPS:
        batch.zrevrange(f"{group}:top", 0, size - 1, withscores=True)
    rows = [(int(views), video) for top in batch.execute() for video, views in top]
    return sorted(rows, reverse=True)[:size]


def drop_period(site: Site, video: str, period: str) -> None:
    site.delete(f"{group_of(video)}:viewers:{video}:{period}")
