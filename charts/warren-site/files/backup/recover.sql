-- Opens a recovery in a restored database that has a FederationPeer (kind 2), as the command `recover` does. It is thus in force
-- before the first peer connects, and its id cannot be one that the dump has already used.
CREATE TABLE IF NOT EXISTS recovery (id text PRIMARY KEY, stage int8 NOT NULL, body text NOT NULL);
INSERT INTO recovery (id, stage, body)
SELECT id, 0, json_build_object('request', json_build_object('id', id), 'serial', serial, 'started', started)::text
FROM (
    SELECT to_char(now() AT TIME ZONE 'UTC', '"restore-"YYYYMMDD"T"HH24MISS"Z"') AS id,
        coalesce(max((body::json ->> 'serial')::int8) + 1, 0) AS serial,
        (extract(epoch FROM now()) * 1000)::int8 AS started
    FROM recovery
) AS opened
WHERE EXISTS (SELECT FROM object WHERE kind = 2);
