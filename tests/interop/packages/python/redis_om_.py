# /// script
# dependencies = ["redis-om==1.2.0", "pydantic==2.14.4"]
# ///
"""redis-om: objects as hashes, without searching"""

from redis_om import HashModel, get_redis_connection

from races import race_cache
from sites import OTHER, URL, until


class Person(HashModel):
    """An object that is stored as a hash."""

    name: str
    age: int


class Customer(Person, index=True):
    """The objects at the first site."""

    class Meta:
        """The first site."""

        database = get_redis_connection(url=URL)
        model_key_prefix = "customer"


customer = Customer(name="Brookins", age=38)
customer.save()
assert Customer.get(customer.pk).age == 38
there = get_redis_connection(url=OTHER, decode_responses=True)
until(lambda: there.hget(customer.key(), "name") == "Brookins")
customer.expire_field("age", 1)
until(lambda: there.hget(customer.key(), "age") is None)
assert there.hget(customer.key(), "name") == "Brookins"
customer.expire(100)
Customer.delete(customer.pk)
until(lambda: not there.exists(customer.key()))


class RemoteCustomer(Person, index=True):
    """The same objects at the other site."""

    class Meta:
        """The second site."""

        database = get_redis_connection(url=OTHER)
        model_key_prefix = "customer"


models = (Customer, RemoteCustomer)
race_cache(lambda site, name: models[site](pk="1", name=name, age=38).save(), lambda site: models[site].get("1").name)
