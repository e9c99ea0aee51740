-- Tables as the source of Marten 8.37.2 defines them (src/Marten/Events/Schema); the rows are made by hand.
CREATE SCHEMA IF NOT EXISTS events;
CREATE TABLE events.mt_streams (
    tenant_id           varchar        NOT NULL DEFAULT '*DEFAULT*',
    id                  uuid           NOT NULL,
    type                varchar        NULL,
    version             bigint         NULL,
    timestamp           timestamptz    NOT NULL DEFAULT (now()),
    snapshot            jsonb          NULL,
    snapshot_version    integer        NULL,
    created             timestamptz    NOT NULL DEFAULT (now()),
    is_archived         bool           NULL DEFAULT FALSE,
CONSTRAINT pkey_mt_streams_tenant_id_id PRIMARY KEY (tenant_id, id)
);
CREATE TABLE events.mt_events (
    seq_id            bigint                      NOT NULL,
    id                uuid                        NOT NULL,
    stream_id         uuid                        NULL,
    version           bigint                      NOT NULL,
    data              jsonb                       NOT NULL,
    type              varchar(500)                NOT NULL,
    timestamp         timestamp with time zone    NOT NULL DEFAULT '(now())',
    tenant_id         varchar                     NULL DEFAULT '*DEFAULT*',
    mt_dotnet_type    varchar                     NULL,
    correlation_id    varchar                     NULL,
    causation_id      varchar                     NULL,
    headers           jsonb                       NULL,
    user_name         varchar                     NULL,
    is_archived       bool                        NULL DEFAULT FALSE,
CONSTRAINT pkey_mt_events_seq_id PRIMARY KEY (seq_id)
);
ALTER TABLE events.mt_events
ADD CONSTRAINT fkey_mt_events_stream_id_tenant_id FOREIGN KEY(tenant_id, stream_id)
REFERENCES events.mt_streams(tenant_id, id);
CREATE UNIQUE INDEX pk_mt_events_stream_and_version ON events.mt_events USING btree (tenant_id, stream_id, version);
CREATE SEQUENCE events.mt_events_sequence;
ALTER SEQUENCE events.mt_events_sequence OWNED BY events.mt_events.seq_id;
CREATE TABLE events.mt_event_progression (
    name            varchar                     NOT NULL,
    last_seq_id     bigint                      NULL,
    last_updated    timestamp with time zone    NULL DEFAULT (transaction_timestamp()),
CONSTRAINT pk_mt_event_progression PRIMARY KEY (name)
);
COPY events.mt_streams (tenant_id, id, type, version, timestamp, created) FROM stdin;
north	00000000-0000-0000-0000-000000000001	order	2	2026-01-02 00:00:00+00	2026-01-01 00:00:00+00
north	00000000-0000-0000-0000-000000000002	order	2	2026-01-02 00:00:01+00	2026-01-01 00:00:01+00
south	00000000-0000-0000-0000-000000000001	order	2	2026-01-02 00:00:02+00	2026-01-01 00:00:02+00
\.
COPY events.mt_events (seq_id, id, stream_id, version, data, type, timestamp, tenant_id) FROM stdin;
1	00000000-0000-0000-0001-000000000001	00000000-0000-0000-0000-000000000001	1	{"Amount": 1.10}	item_added	2026-01-01 00:00:00+00	north
2	00000000-0000-0000-0001-000000000002	00000000-0000-0000-0000-000000000002	1	{"Amount": 1.10}	item_added	2026-01-01 00:00:01+00	north
3	00000000-0000-0000-0001-000000000003	00000000-0000-0000-0000-000000000001	1	{"Amount": 1.10}	item_added	2026-01-01 00:00:02+00	south
4	00000000-0000-0000-0001-000000000004	00000000-0000-0000-0000-000000000001	2	{"Amount": 1.10}	item_added	2026-01-02 00:00:00+00	north
5	00000000-0000-0000-0001-000000000005	00000000-0000-0000-0000-000000000002	2	{"Amount": 1.10}	item_added	2026-01-02 00:00:01+00	north
6	00000000-0000-0000-0001-000000000006	00000000-0000-0000-0000-000000000001	2	{"Amount": 1.10}	item_added	2026-01-02 00:00:02+00	south
\.
SELECT pg_catalog.setval('events.mt_events_sequence', 6, true);
