import time

from sites import Site


def set_like(site: Site, post: str, user: str, is_liked: bool) -> str:
    """Likes or unlikes a post. Returns a token for the user's session."""
    key = f"likes:{post}"
    batch = site.pipeline(transaction=True)
    batch.execute_command("ZADD", key, "GT", "ABS", time.time() if is_liked else -time.time(), user)
    batch.execute_command("QUIPU.TOKEN", key)
    return str(batch.execute()[-1])


def read_likes(site: Site, post: str, user: str, token: str | None) -> tuple[int, bool]:
    """Returns the number of likes, and whether one is the user's."""
    key = f"likes:{post}"
    batch = site.pipeline(transaction=True)
    if token:
        batch.execute_command("QUIPU.READ-AFTER", token, 500, key)
    batch.zcount(key, 0, "+inf")
    batch.zscore(key, user)
    *_, count, score = batch.execute()
    return count, score is not None and score > 0
