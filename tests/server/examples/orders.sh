# reference/library.md. The delta is a cart with an open order of two teas and one milk.
quipu serve --http 8080 & ready 6379
curl -d '{"delta": "AQ0BBXBob25lmIKemcvHeQEABAIEbWlsawAAAAAAAAEFcGhvbmWYgp6Zy8d5AQMBBgEBAeXcvcOGrsGAAQEBAvmOr87p06DMAQEBA4GChICAgMCBAQEBBJjLufuGjdyCAQEBBYLynd6c06fBAQEBBoGABAN0ZWEAAAAAAAABBXBob25lmIKemcvHeQEEAQYBAQHl3L3Dhq7BgAEBAQL5jq/O6dOgzAEBAQOBhISAgIDAgQEBAQSYy7n7ho3cggEBAQWB8p3enNOnwQEBAQaCgAQBBXBob25lmIKemcvHeQECAgRtaWxrAQADdGVhAgABBXBob25lmIKemcvHeQEAAQ=="}' localhost:8080/v1/states/cart:ada
order='phone@1e63cb3278118:3'
redis-cli QUIPU.STATE FULFIL cart:ada "$order" SHIPPED tea 2 milk 1     # prints 1
redis-cli QUIPU.STATE CANCEL cart:ada "$order"                          # prints 0
