SELECT pg_catalog.set_config('search_path', '', false);
CREATE FUNCTION public.file_charge() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    INSERT INTO file_usage VALUES (new.owner, 0, 0) ON CONFLICT DO NOTHING;
    UPDATE file_usage SET bytes = bytes + new.charged, files = files + (new.variant = 2)::int4
    WHERE owner IN ('', new.owner);
    RETURN NULL;
END $$;
CREATE FUNCTION public.file_end() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
    touched record;
BEGIN
    FOR touched IN SELECT room, array_agg(seq) AS positions FROM old_rows GROUP BY room LOOP
        UPDATE file SET ended = true WHERE room = touched.room AND seq = ANY (touched.positions) AND NOT ended;
    END LOOP;
    RETURN NULL;
END $$;
CREATE FUNCTION public.file_release() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    UPDATE file_usage SET bytes = bytes - old.charged, files = files - (old.variant = 2)::int4
    WHERE owner IN ('', old.owner);
    DELETE FROM file_usage WHERE owner = old.owner AND bytes = 0;
    RETURN NULL;
END $$;
CREATE FUNCTION public.search_invalidate() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
    touched record;
BEGIN
    FOR touched IN SELECT DISTINCT room, (seq - 1) / 64 AS block FROM old_rows ORDER BY 1, 2 LOOP
        PERFORM pg_advisory_xact_lock_shared(1467118190, (touched.room % 256)::int4);
        UPDATE search_block SET stale = true, postings = NULL, terms = NULL
        WHERE room = touched.room AND block = touched.block AND NOT stale;
    END LOOP;
    RETURN NULL;
END $$;
CREATE TABLE public.account (
    name text NOT NULL COLLATE pg_catalog."C",
    kind smallint NOT NULL,
    disabled boolean NOT NULL,
    group_names text NOT NULL,
    salt bytea NOT NULL,
    iterations bigint NOT NULL,
    display_name text,
    issuer text COLLATE pg_catalog."C",
    subject text COLLATE pg_catalog."C",
    room text,
    link bigint,
    created_at bigint NOT NULL,
    valid_until bigint,
    refresh_at bigint,
    refresh_token bytea,
    version bigint NOT NULL
);
CREATE TABLE public.account_credential (
    id bigint NOT NULL,
    account text NOT NULL COLLATE pg_catalog."C",
    kind smallint NOT NULL,
    label text NOT NULL,
    token_hash bytea,
    scram_keys bytea NOT NULL,
    created_at bigint NOT NULL,
    expires_at bigint,
    last_used_at bigint,
    push_endpoint text COLLATE pg_catalog."C",
    push_keys bytea
);
CREATE TABLE public.account_deletion (
    id bigint NOT NULL,
    previous bigint NOT NULL,
    name text NOT NULL
);
CREATE TABLE public.account_inbox (
    account text NOT NULL COLLATE pg_catalog."C",
    topic bytea NOT NULL,
    id bigint NOT NULL,
    invitation boolean NOT NULL,
    expires_at bigint NOT NULL,
    stanza bytea NOT NULL,
    room_id bigint
);
CREATE TABLE public.account_item (
    account text NOT NULL COLLATE pg_catalog."C",
    collection text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    payload bytea NOT NULL
);
CREATE TABLE public.account_link (
    id bigint NOT NULL,
    token_hash bytea NOT NULL,
    purpose smallint NOT NULL,
    account text,
    group_names text NOT NULL,
    created_by text,
    expires_at bigint NOT NULL,
    ended boolean NOT NULL
);
CREATE TABLE public.account_meta (
    one boolean NOT NULL,
    version bigint NOT NULL,
    last_deletion bigint NOT NULL,
    site_key bytea,
    CONSTRAINT account_meta_one_check CHECK (one)
);
CREATE TABLE public.account_network (
    account text NOT NULL COLLATE pg_catalog."C",
    network bytea NOT NULL,
    expires_at bigint NOT NULL
);
CREATE TABLE public.account_rejection (
    account text NOT NULL COLLATE pg_catalog."C",
    since bigint NOT NULL
);
CREATE TABLE public.account_unlisted (
    account text NOT NULL COLLATE pg_catalog."C"
);
CREATE TABLE public.affiliation (
    room bigint NOT NULL,
    jid text NOT NULL COLLATE pg_catalog."C",
    value smallint NOT NULL,
    reason text,
    managed boolean NOT NULL,
    nick text,
    notify smallint DEFAULT 0 NOT NULL,
    last_nick text,
    legacy_jid boolean DEFAULT true NOT NULL
);
CREATE TABLE public.backup (
    one bigint NOT NULL,
    expected_since bigint,
    finished_at bigint,
    CONSTRAINT backup_one_check CHECK ((one = 1))
);
CREATE TABLE public.batch (
    lane bigint NOT NULL,
    batch bigint NOT NULL,
    touched text NOT NULL
);
CREATE TABLE public.defaults (
    one boolean NOT NULL,
    body text NOT NULL,
    CONSTRAINT defaults_one_check CHECK (one)
);
CREATE TABLE public.dialback (
    n bigint NOT NULL,
    secret bytea NOT NULL,
    since bigint NOT NULL
);
CREATE TABLE public.file (
    id text NOT NULL COLLATE pg_catalog."C",
    owner text NOT NULL COLLATE pg_catalog."C",
    source text COLLATE pg_catalog."C",
    room bigint,
    seq bigint,
    state smallint NOT NULL,
    ended boolean DEFAULT false NOT NULL,
    expires_at bigint,
    manifest text
);
CREATE TABLE public.file_chunk (
    file text NOT NULL COLLATE pg_catalog."C",
    variant smallint NOT NULL,
    start bigint NOT NULL,
    data bytea NOT NULL
)
WITH (toast.autovacuum_vacuum_insert_threshold='-1');
ALTER TABLE ONLY public.file_chunk ALTER COLUMN data SET STATISTICS 0;
ALTER TABLE ONLY public.file_chunk ALTER COLUMN data SET STORAGE EXTERNAL;
CREATE TABLE public.file_key (
    one boolean NOT NULL,
    secret bytea NOT NULL,
    CONSTRAINT file_key_one_check CHECK (one)
);
CREATE TABLE public.file_usage (
    owner text NOT NULL COLLATE pg_catalog."C",
    bytes bigint NOT NULL,
    files bigint NOT NULL
);
CREATE TABLE public.file_variant (
    file text NOT NULL COLLATE pg_catalog."C",
    variant smallint NOT NULL,
    owner text NOT NULL COLLATE pg_catalog."C",
    size bigint NOT NULL,
    charged bigint NOT NULL,
    received bigint DEFAULT 0 NOT NULL,
    checkpoint bytea
);
CREATE TABLE public.fmuc_key (
    room bigint NOT NULL,
    key bytea NOT NULL,
    digest bigint NOT NULL,
    origin text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    at bigint NOT NULL
);
CREATE TABLE public.guest_link (
    id bigint NOT NULL,
    token_hash bytea NOT NULL,
    room text NOT NULL,
    created_at bigint NOT NULL,
    expires_at bigint NOT NULL,
    max_uses bigint NOT NULL,
    uses bigint NOT NULL,
    room_id bigint,
    declared boolean DEFAULT false NOT NULL
);
CREATE TABLE public.lane (
    id bigint NOT NULL,
    incarnation text NOT NULL COLLATE pg_catalog."C",
    n integer NOT NULL,
    epoch bigint NOT NULL,
    batch bigint NOT NULL,
    open boolean NOT NULL
);
CREATE TABLE public.legacy_room (
    room bigint NOT NULL,
    head bigint NOT NULL
);
CREATE TABLE public.link (
    local text NOT NULL COLLATE pg_catalog."C",
    remote text NOT NULL COLLATE pg_catalog."C",
    incarnation text COLLATE pg_catalog."C",
    epoch bigint NOT NULL
);
CREATE TABLE public.link_usage (
    domain text NOT NULL,
    day bigint NOT NULL,
    bytes bigint NOT NULL
);
CREATE TABLE public.log (
    room bigint NOT NULL,
    seq bigint NOT NULL,
    epoch bigint NOT NULL,
    lane bigint NOT NULL,
    batch bigint NOT NULL,
    kind smallint NOT NULL,
    at bigint NOT NULL,
    eff bigint NOT NULL,
    jid text,
    nick text NOT NULL,
    ingress text,
    id text,
    payload bytea NOT NULL
);
CREATE TABLE public.meta (
    one boolean NOT NULL,
    schema bigint NOT NULL,
    oldest bigint NOT NULL,
    shard_scheme bigint NOT NULL,
    epoch bigint NOT NULL,
    last_lane bigint NOT NULL,
    CONSTRAINT meta_one_check CHECK (one)
);
CREATE TABLE public.object (
    kind smallint NOT NULL,
    namespace text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    uid text NOT NULL,
    generation bigint NOT NULL,
    digest text NOT NULL,
    body text NOT NULL,
    peer_key text,
    peer_key_uid text
);
CREATE TABLE public.occupant (
    room bigint NOT NULL,
    key bytea NOT NULL,
    jid text NOT NULL COLLATE pg_catalog."C",
    nick text NOT NULL COLLATE pg_catalog."C",
    domain text NOT NULL COLLATE pg_catalog."C",
    role smallint NOT NULL,
    peering text,
    peer_nick text,
    peer_affiliation smallint NOT NULL,
    join_seq bigint NOT NULL,
    seq bigint NOT NULL,
    presence bytea NOT NULL
);
CREATE TABLE public.pairing_key (
    id bigint NOT NULL,
    seed bytea NOT NULL
);
CREATE TABLE public.pairing_state (
    id bigint NOT NULL,
    body bytea NOT NULL
);
CREATE TABLE public.peer_status (
    domain text NOT NULL,
    last_contact bigint NOT NULL,
    reported_at bigint NOT NULL,
    report text NOT NULL
);
CREATE TABLE public.peering (
    room bigint NOT NULL,
    peer text NOT NULL COLLATE pg_catalog."C",
    direction smallint NOT NULL,
    flavour smallint NOT NULL,
    state smallint NOT NULL,
    peer_session text,
    rx_last text,
    tx_acked bigint NOT NULL,
    since bigint NOT NULL,
    away_until bigint DEFAULT 0 NOT NULL,
    gap_messages bigint DEFAULT 0 NOT NULL,
    gap_first_seq bigint DEFAULT 0 NOT NULL,
    gap_last_seq bigint DEFAULT 0 NOT NULL,
    gap_first_at bigint DEFAULT 0 NOT NULL,
    gap_last_at bigint DEFAULT 0 NOT NULL
);
CREATE TABLE public.pod (
    incarnation text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    address text NOT NULL,
    beat bigint NOT NULL,
    gone boolean NOT NULL,
    closed_by text,
    connections bigint
);
CREATE TABLE public.position_batch (
    slot bigint NOT NULL,
    id bigint NOT NULL,
    accounts text NOT NULL
);
CREATE TABLE public.recovery (
    id text NOT NULL,
    stage bigint NOT NULL,
    body text NOT NULL
);
CREATE TABLE public.room (
    id bigint NOT NULL,
    shard bigint NOT NULL,
    domain text NOT NULL COLLATE pg_catalog."C",
    localpart text NOT NULL COLLATE pg_catalog."C",
    birth text NOT NULL,
    secret bytea NOT NULL,
    object_uid text NOT NULL,
    generation bigint NOT NULL,
    config bytea NOT NULL,
    subject_seq bigint NOT NULL,
    low bigint NOT NULL,
    head bigint NOT NULL,
    vcard bytea DEFAULT '\x'::bytea NOT NULL
);
CREATE TABLE public.room_record (
    room bigint NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    body bytea NOT NULL
);
CREATE TABLE public.routed (
    room bigint NOT NULL,
    source text NOT NULL COLLATE pg_catalog."C",
    n bigint NOT NULL
);
CREATE TABLE public.search_block (
    room bigint NOT NULL,
    block bigint NOT NULL,
    stale boolean NOT NULL,
    postings bytea,
    terms integer[],
    outdated boolean DEFAULT true NOT NULL
)
WITH (toast_tuple_target='128');
ALTER TABLE ONLY public.search_block ALTER COLUMN postings SET STATISTICS 0;
ALTER TABLE ONLY public.search_block ALTER COLUMN postings SET STORAGE EXTERNAL;
ALTER TABLE ONLY public.search_block ALTER COLUMN terms SET STATISTICS 0;
ALTER TABLE ONLY public.search_block ALTER COLUMN terms SET STORAGE EXTERNAL;
CREATE TABLE public.service (
    one boolean NOT NULL,
    domain text NOT NULL COLLATE pg_catalog."C",
    secret bytea,
    CONSTRAINT service_one_check CHECK (one)
);
CREATE TABLE public.service_ban (
    jid text NOT NULL COLLATE pg_catalog."C",
    reason text
);
CREATE TABLE public.shard (
    id bigint NOT NULL,
    incarnation text COLLATE pg_catalog."C",
    epoch bigint NOT NULL
);
CREATE TABLE public.site_list (
    peer text NOT NULL,
    site text NOT NULL,
    checksum bigint NOT NULL,
    body text NOT NULL
);
CREATE TABLE public.site_time (
    one bigint NOT NULL,
    trusted bigint NOT NULL,
    paused_ms bigint NOT NULL,
    CONSTRAINT site_time_one_check CHECK ((one = 1))
);
CREATE TABLE public.tombstone (
    jid text NOT NULL COLLATE pg_catalog."C",
    shard bigint NOT NULL,
    destroyed_at bigint NOT NULL,
    alternate text,
    owner_hash bigint
);
CREATE TABLE public.undelivered (
    room bigint NOT NULL,
    remote text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL
);
CREATE TABLE public.used_code (
    code text NOT NULL
);
CREATE TABLE public.watermark (
    lane bigint NOT NULL,
    local text NOT NULL COLLATE pg_catalog."C",
    remote text NOT NULL COLLATE pg_catalog."C",
    batch bigint NOT NULL
);
INSERT INTO public.account VALUES ('bea', 0, false, '[]', '\x81576805e1f84be121eb0cf8b7ac1864', 10000, NULL, NULL, NULL, NULL, NULL, 1799143150006, NULL, NULL, NULL, 4);
INSERT INTO public.account_credential VALUES (3, 'bea', 0, '', NULL, '\x85d0b37a40fd182ad009a5f9aa56e8a3bd665d60a74fbce06ba6ee8e41c97d826c05779602a1366ddb0a6383f62b22b26bca1015e3e5ff36fd9a1af258916ff3f935ffc8c9d8846e44d5708842529601a724722b596e981b97045769189158b4ff869747d5fe7f87', 1799143150009, NULL, NULL, NULL, NULL);
INSERT INTO public.account_link VALUES (1, '\x38447a0c413f2d1c8a90f749661868794d255ce4529bbbe50227543015210b73', 1, NULL, '["admins"]', NULL, 1799229548000, false);
INSERT INTO public.account_meta VALUES (true, 5, 0, '\x96f04f281a7d48b88957a6de58eff8de9e7fdc667f9d6fb944338f1236be2f62');
INSERT INTO public.account_network VALUES ('bea', '\x8a2d3e0ce55bcc149273476a6318b842ee6ca26e5480a7ad052e26b27302ffa2', 1799751558083);
INSERT INTO public.affiliation VALUES (7673389800228364646, 'bea@base.fleet.example', 4, NULL, false, NULL, 0, NULL, false);
INSERT INTO public.backup VALUES (1, NULL, NULL);
INSERT INTO public.defaults VALUES (true, '{"archive_enabled":true,"max_messages":10000,"max_bytes":33554432,"room_creation":"HomeUsers","remote_moderation":"Hide"}');
INSERT INTO public.dialback VALUES (1, '\xdcdd5503578ad6bed69c5c9d907a4f83fb73a7264e47444a3868ff8dc03b14e7', 1799143149393);
INSERT INTO public.file_key VALUES (true, '\xfaee5cf36c9a2feb3e21166354dea51db34b8c603f6c624f9f9eae15566715ea');
INSERT INTO public.file_usage VALUES ('', 0, 0);
INSERT INTO public.fmuc_key VALUES (3676249536568002942, '\xaf87c7d18695a4103bf6d2b953975106', -4910971653068809612, 'ops@rooms.camp.fleet.example', 'dincvibuckhobceiwd4ulrjgayonvxadopjnrer7ts', 5, 1799143158580);
INSERT INTO public.fmuc_key VALUES (3676249536568002942, '\xc505d778ddbdb4268980b3c2b374043a', -1371122495835409213, 'ops@rooms.camp.fleet.example', 'y4vrqtufqwtoaymeo3yz7pywmeonvxadopjnrer7ts', 7, 1799143158610);
INSERT INTO public.fmuc_key VALUES (3676249536568002942, '\xa49ff59d1df5804889ce79af49b9d558', 4246794095983024286, 'ops@rooms.camp.fleet.example', 'oguqetwspchb62ca74hwfux4eqonvxadopjnrer7ts', 8, 1799143158796);
INSERT INTO public.fmuc_key VALUES (682788879868154009, '\x9fe5c60aa9b02796a69e751c77fed71b', -5992718946818248907, 'upstream@rooms.camp.fleet.example', 'f4ss3mqcblfo2lnabr4ngyoim4fd7kteu555fezdl7', 4, 1799143159136);
INSERT INTO public.fmuc_key VALUES (8681507695627706270, '\xf9a2fd2d2ab05dc20fe1ee00bd901cee', -2438862244032135304, 'downstream@rooms.camp.fleet.example', 'l7243tlvnv63cznjddd63xrhoe63v4ymr5xgwm5fzc', 4, 1799143159443);
INSERT INTO public.fmuc_key VALUES (3676249536568002942, '\xd3f8d7faf4c44d75ada985e7fed02bbd', -1728482396295565099, 'ops@rooms.camp.fleet.example', 'kra55dhu46eff4g4kz3bri5kaionvxadopjnrer7ts', 10, 1799143163684);
INSERT INTO public.lane VALUES (5701445991, '6a5915785255d33edd127a2fb6cb950e', 0, 0, 79, false);
INSERT INTO public.link_usage VALUES ('rooms.camp.fleet.example', 20823, 40961);
INSERT INTO public.log VALUES (3676249536568002942, 1, 1799147140, 5701445991, 36, 3, 1799143158124, 1799143158124, 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', NULL, NULL, '\xa1644a6f696ea46b616666696c696174696f6e644e6f6e6564726f6c656b5061727469636970616e746870726573656e63654065616761696ef4');
INSERT INTO public.log VALUES (682788879868154009, 1, 1799147140, 5701445991, 37, 3, 1799143158144, 1799143158144, 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', NULL, NULL, '\xa1644a6f696ea46b616666696c696174696f6e644e6f6e6564726f6c656b5061727469636970616e746870726573656e63654065616761696ef4');
INSERT INTO public.log VALUES (8681507695627706270, 1, 1799147140, 5701445991, 38, 3, 1799143158152, 1799143158152, 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', NULL, NULL, '\xa1644a6f696ea46b616666696c696174696f6e644e6f6e6564726f6c656b5061727469636970616e746870726573656e63654065616761696ef4');
INSERT INTO public.log VALUES (3676249536568002942, 2, 1799147140, 5701445991, 39, 3, 1799143158203, 1799143158203, 'cal@camp.fleet.example/d6wr57s5m0000000000001', 'cal', 'ops@rooms.camp.fleet.example', NULL, '\xa1644a6f696ea46b616666696c696174696f6e644e6f6e6564726f6c656b5061727469636970616e746870726573656e63654065616761696ef4');
INSERT INTO public.log VALUES (682788879868154009, 2, 1799147140, 5701445991, 39, 3, 1799143158203, 1799143158203, 'cal@camp.fleet.example/d6wr57s5m0000000000001', 'cal', 'upstream@rooms.camp.fleet.example', NULL, '\xa1644a6f696ea46b616666696c696174696f6e644e6f6e6564726f6c656b5061727469636970616e746870726573656e63654065616761696ef4');
INSERT INTO public.log VALUES (7673389800228364646, 1, 1799147140, 5701445991, 40, 3, 1799143158232, 1799143158232, 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', NULL, NULL, '\xa1644a6f696ea46b616666696c696174696f6e654f776e657264726f6c65694d6f64657261746f726870726573656e63654065616761696ef4');
INSERT INTO public.log VALUES (8681507695627706270, 2, 1799147140, 5701445991, 41, 3, 1799143158243, 1799143158243, 'cal@camp.fleet.example/d6wr57s5m0000000000001', 'cal', 'downstream@rooms.camp.fleet.example', NULL, '\xa1644a6f696ea46b616666696c696174696f6e644e6f6e6564726f6c656b5061727469636970616e746870726573656e63654065616761696ef4');
INSERT INTO public.log VALUES (3676249536568002942, 3, 1799147140, 5701445991, 43, 1, 1799143158310, 1799143158310, 'webhook#alerts@base.fleet.example/webhook', 'alerts', NULL, NULL, '\xa1674d657373616765a2626964744d686e4a597532314d55465f5a376d7a5033795367636f6e74656e7458183c626f64793e66726f6d20616c657274733c2f626f64793e');
INSERT INTO public.log VALUES (7673389800228364646, 2, 1799147140, 5701445991, 45, 1, 1799143158391, 1799143158391, 'webhook#ci@base.fleet.example/webhook', 'ci', NULL, NULL, '\xa1674d657373616765a2626964745a63596272774972346977456a62616a3776776a67636f6e74656e74543c626f64793e66726f6d2063693c2f626f64793e');
INSERT INTO public.log VALUES (3676249536568002942, 4, 1799147140, 5701445991, 47, 1, 1799143158472, 1799143158472, 'webhook#old@base.fleet.example/webhook', 'old', NULL, NULL, '\xa1674d657373616765a262696474764d52556648304c5075484b4748536655685f5767636f6e74656e74553c626f64793e66726f6d206f6c643c2f626f64793e');
INSERT INTO public.log VALUES (3676249536568002942, 6, 1799147140, 5701445991, 51, 1, 1799143158588, 1799143158588, 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', NULL, NULL, '\xa1674d657373616765a2626964656265612d3667636f6e74656e7458283c626f64793e6265666f7265207468652061756469742c2066726f6d20626173653c2f626f64793e');
INSERT INTO public.log VALUES (3676249536568002942, 7, 1799147140, 5701445991, 52, 1, 1799143158610, 1799143158564, 'cal@camp.fleet.example/d6wr57s5m0000000000001', 'cal', 'ops@rooms.camp.fleet.example', 'y4vrqtufqwtoaymeo3yz7pywmeonvxadopjnrer7ts', '\xa1674d657373616765a36269646563616c2d36666f726967696e781c6f707340726f6f6d732e63616d702e666c6565742e6578616d706c6567636f6e74656e7458733c626f64793e7265747261637465643c2f626f64793e3c7265747261637420786d6c6e733d2775726e3a786d70703a6d6573736167652d726574726163743a31272069643d2764696e6376696275636b686f62636569776434756c726a6761796f6e767861646f706a6e726572377473272f3e');
INSERT INTO public.log VALUES (3676249536568002942, 5, 1799147140, 5701445991, 50, 1, 1799143158580, 1799143158546, 'cal@camp.fleet.example/d6wr57s5m0000000000001', 'cal', 'ops@rooms.camp.fleet.example', 'dincvibuckhobceiwd4ulrjgayonvxadopjnrer7ts', '\xa1674d657373616765a46269646563616c2d35666f726967696e781c6f707340726f6f6d732e63616d702e666c6565742e6578616d706c6567636f6e74656e744069726574726163746564585b3c72657472616374656420786d6c6e733d2775726e3a786d70703a6d6573736167652d726574726163743a3127207374616d703d27323032372d30312d30355430393a35393a31382e3536345a272069643d2763616c2d36272f3e');
INSERT INTO public.log VALUES (3676249536568002942, 8, 1799147140, 5701445991, 53, 1, 1799143158796, 1799143158763, 'cal@camp.fleet.example/d6wr57s5m0000000000001', 'cal', 'ops@rooms.camp.fleet.example', 'oguqetwspchb62ca74hwfux4eqonvxadopjnrer7ts', '\xa1674d657373616765a36269646563616c2d37666f726967696e781c6f707340726f6f6d732e63616d702e666c6565742e6578616d706c6567636f6e74656e7458283c626f64793e6265666f7265207468652061756469742c2066726f6d2063616d703c2f626f64793e');
INSERT INTO public.log VALUES (682788879868154009, 3, 1799147140, 5701445991, 54, 1, 1799143158909, 1799143158909, 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', NULL, NULL, '\xa1674d657373616765a2626964656265612d3767636f6e74656e7458283c626f64793e6265666f7265207468652061756469742c2066726f6d20626173653c2f626f64793e');
INSERT INTO public.log VALUES (682788879868154009, 4, 1799147140, 5701445991, 55, 1, 1799143159136, 1799143159099, 'cal@camp.fleet.example/d6wr57s5m0000000000001', 'cal', 'upstream@rooms.camp.fleet.example', 'f4ss3mqcblfo2lnabr4ngyoim4fd7kteu555fezdl7', '\xa1674d657373616765a36269646563616c2d38666f726967696e7821757073747265616d40726f6f6d732e63616d702e666c6565742e6578616d706c6567636f6e74656e7458283c626f64793e6265666f7265207468652061756469742c2066726f6d2063616d703c2f626f64793e');
INSERT INTO public.log VALUES (8681507695627706270, 3, 1799147140, 5701445991, 56, 1, 1799143159263, 1799143159263, 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', NULL, NULL, '\xa1674d657373616765a2626964656265612d3867636f6e74656e7458283c626f64793e6265666f7265207468652061756469742c2066726f6d20626173653c2f626f64793e');
INSERT INTO public.log VALUES (8681507695627706270, 4, 1799147140, 5701445991, 57, 1, 1799143159443, 1799143159407, 'cal@camp.fleet.example/d6wr57s5m0000000000001', 'cal', 'downstream@rooms.camp.fleet.example', 'l7243tlvnv63cznjddd63xrhoe63v4ymr5xgwm5fzc', '\xa1674d657373616765a36269646563616c2d39666f726967696e7823646f776e73747265616d40726f6f6d732e63616d702e666c6565742e6578616d706c6567636f6e74656e7458283c626f64793e6265666f7265207468652061756469742c2066726f6d2063616d703c2f626f64793e');
INSERT INTO public.log VALUES (682788879868154009, 5, 1799147140, 5701445991, 71, 7, 1799143163479, 1799143163479, NULL, '', NULL, NULL, '\xa166436f6e666967a165636f646573811868');
INSERT INTO public.log VALUES (682788879868154009, 6, 1799147140, 5701445991, 71, 4, 1799143163479, 1799143163479, 'cal@camp.fleet.example/d6wr57s5m0000000000001', 'cal', 'upstream@rooms.camp.fleet.example', NULL, '\xa1654c65617665a36b616666696c696174696f6e644e6f6e65656361757365644c6566746b6f74686572735f73746179f4');
INSERT INTO public.log VALUES (8681507695627706270, 5, 1799147140, 5701445991, 71, 7, 1799143163479, 1799143163479, NULL, '', NULL, NULL, '\xa166436f6e666967a165636f646573811868');
INSERT INTO public.log VALUES (8681507695627706270, 6, 1799147140, 5701445991, 71, 4, 1799143163479, 1799143163479, 'cal@camp.fleet.example/d6wr57s5m0000000000001', 'cal', 'downstream@rooms.camp.fleet.example', NULL, '\xa1654c65617665a36b616666696c696174696f6e644e6f6e65656361757365644c6566746b6f74686572735f73746179f4');
INSERT INTO public.log VALUES (3676249536568002942, 9, 1799147140, 5701445991, 73, 1, 1799143163515, 1799143163515, 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', NULL, NULL, '\xa1674d657373616765a2626964656265612d3967636f6e74656e7458273c626f64793e6166746572207468652061756469742c2066726f6d20626173653c2f626f64793e');
INSERT INTO public.log VALUES (3676249536568002942, 10, 1799147140, 5701445991, 76, 1, 1799143163684, 1799143163644, 'cal@camp.fleet.example/d6wr57s5m0000000000001', 'cal', 'ops@rooms.camp.fleet.example', 'kra55dhu46eff4g4kz3bri5kaionvxadopjnrer7ts', '\xa1674d657373616765a36269646663616c2d3130666f726967696e781c6f707340726f6f6d732e63616d702e666c6565742e6578616d706c6567636f6e74656e7458273c626f64793e6166746572207468652061756469742c2066726f6d2063616d703c2f626f64793e');
INSERT INTO public.log VALUES (3676249536568002942, 11, 1799147140, 5701445991, 77, 1, 1799143163775, 1799143163775, 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', NULL, NULL, '\xa1674d657373616765a2626964666265612d313067636f6e74656e7458193c626f64793e6f77656420746f2063616d703c2f626f64793e');
INSERT INTO public.meta VALUES (true, 38, 1, 1, 0, 5701445991);
INSERT INTO public.object VALUES (1, 'default', 'chat', 'manifest-3818aa4acb6e20e447967d32889f8f39', 1, 'c429d7dc15cefd56ae54877249778ab25a52ef588a2c91b6ee610b485ae9fb71', '{"Service":{"domain":"rooms.base.fleet.example","home_domains":["base.fleet.example"],"component":{"require_tls":true,"external":true,"dialback":true,"blocked":[]},"timers":{"ping_interval":{"secs":1,"nanos":0},"ping_idle":{"secs":2,"nanos":0},"suspect_after":{"secs":35,"nanos":0},"domain_grace":{"secs":600,"nanos":0},"liveness":{"secs":30,"nanos":0}},"limits":{"maxStanzaBytes":262144,"maxStanzaDepth":64,"maxOccupants":10000,"maxHistoryBytes":262144,"maxSessionsPerUser":20,"stanzasPerSecond":200,"bytesPerSecond":131072,"sentBytesPerSecond":2097152,"messagesPerSecond":1000,"presencesPerMinute":1200,"nicksPerMinute":10,"subjectsPerMinute":10,"invitationsPerMinute":60,"archiveQueriesPerMinute":1200,"notificationsPerMinute":20000,"usersPerDomain":50,"roomsPerUser":100,"roomsOfUsers":10000},"room_creation":"HomeUsers","retention":{"max_age":null,"max_messages":null,"max_bytes":1073741824},"archive_disabled":false,"unset":{"archive_enabled":true,"max_messages":false,"max_bytes":false,"room_creation":true,"recorded":false,"members_only":false,"password":false,"moderated":false,"max_occupants":false,"history_max_messages":false,"history_max_age":false,"affiliations":false,"federation":false},"staff":{"admins":[],"contacts":{"abuse":[],"admin":[],"feedback":[],"sales":[],"security":[],"support":[]}},"clients":{"domain":"base.fleet.example","public_url":"http://127.0.0.1:5280","allowed_origins":[],"require_tls":false,"proxy":{"protocol":false,"trusted_networks":[]},"accounts":{},"oidc":null,"guests":"Invited","admin_group":"admins","first_admin_link":{"token_hash":[56,68,122,12,65,63,45,28,138,144,247,73,102,24,104,121,77,37,92,228,82,155,187,229,2,39,84,48,21,33,11,115],"expires_at":1799229548000},"list_accounts":true,"notifications":{"web_push":true,"push_origins":[],"ca":null,"ntfy":null},"limits":{"maxConnections":20000,"maxUnauthenticated":10240,"maxUnauthenticatedPerAddress":64,"maxSessionsPerAccount":16,"maxRoomsPerSession":1000,"inputBytesPerSecond":65536,"outputQueueBytes":8388608,"loginFailuresPerMinute":10,"accountDataBytes":1048576,"maxOfflineMessages":100,"webhookBodyBytes":4194304,"webhookPostsPerMinute":60},"login_timeout":{"secs":30,"nanos":0},"resume_timeout":{"secs":60,"nanos":0},"session_lifetime":{"secs":604800,"nanos":0},"reconnect_grace":{"secs":60,"nanos":0}},"files":{"base_url":"http://127.0.0.1:5280","max_file_bytes":104857600,"user_quota_bytes":1073741824,"site_quota_bytes":4294967296,"guest_uploads":true}}}', NULL, NULL);
INSERT INTO public.object VALUES (3, 'default', 'ops', 'manifest-afd8a58be0e3a33262eeadb7fa12acfd', 1, '456b20abe6b93b948fd4042122e9a1bd309d7dae35d9c08f4797131c10e83a7a', '{"Room":{"jid":"ops@rooms.base.fleet.example","config":{"title":"","description":"","members_only":false,"moderated":false,"participants_may_set_subject":false,"anonymity":"NonAnonymous","max_occupants":null,"password":null,"history":{"max_messages":50,"max_age":null},"retention":{"max_age":null,"max_messages":null,"max_bytes":1073741824},"archive_disabled":false,"unset":{"archive_enabled":true,"max_messages":false,"max_bytes":false,"room_creation":false,"recorded":true,"members_only":true,"password":true,"moderated":true,"max_occupants":true,"history_max_messages":true,"history_max_age":true,"affiliations":true,"federation":false},"affiliations":{},"affiliations_authoritative":false,"federation":{"uplink":null,"downlinks":[],"remote":{}},"owners":{"made":null,"hidden":false,"members_may_invite":false,"private_messages":"Anyone","language":""},"clients":{"groups":{},"bookmark":true,"bookmark_for_everybody":true,"webhooks":{}}},"destroy_on_delete":false}}', NULL, NULL);
INSERT INTO public.object VALUES (2, 'default', 'camp.fleet.example', 'manifest-6a0c2b9b281fc10426dafd73acfbeda3', 2, 'bb7133f33d6a35a377ff9c35c928a1f7a1de3d2a4f17b179e382a5ae289a3f15', '{"Peer":{"domain":"rooms.camp.fleet.example","vouch":{"Domains":["camp.fleet.example"]},"rooms":{"Only":["ops"]},"their_rooms":"Listed","offers_rooms":true,"shares_user_rooms":true,"shares_public_rooms":true,"remote_owners":true,"shares_people":true,"flavour":"Warren","timers":{"ack_timeout":{"secs":60,"nanos":0},"peering_grace":{"secs":600,"nanos":0},"retry":{"secs":1,"nanos":0}},"slow":true,"auto":{"timers":{"ack_timeout":{"secs":10,"nanos":0},"peering_grace":{"secs":60,"nanos":0},"retry":{"secs":1,"nanos":0}},"presence_summary":false,"live_first":false},"daily_budget_bytes":20000000,"presence_summary":true,"live_first":true,"limits":{"stanzasPerSecond":null,"bytesPerSecond":null,"maxRooms":null},"backlog":{"max_age":{"secs":315360000,"nanos":0},"max_messages":1000000,"max_bytes":1073741824},"suspended":false,"shares_archive":false,"remote":{"kick":"Honour","moderation":"Hide","moderation_unset":true},"streams":{"endpoints":[],"proof":"Certificate","require_tls":true,"authorities":"","keys":["paired"],"pairing":{"code":"1ec859d10dfd5e7409f1281bd8622037f84eae06c6b1a5a47d2757f07e458446","role":{"Invited":{"expires":1799747951000}},"policy":{"is_retained":true,"is_revoked":false,"rebuild_id":null}}}}}', '{"domain":"rooms.camp.fleet.example","code":"1ec859d10dfd5e7409f1281bd8622037f84eae06c6b1a5a47d2757f07e458446","pin":"d8274dac2f10eb28a3f9cebfbd70b1dc9702b122c71dba99eff377de8420c7b2"}', 'manifest-6a0c2b9b281fc10426dafd73acfbeda3');
INSERT INTO public.occupant VALUES (3676249536568002942, '\x273bafbe90189da5297fe61596be85a9', 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', 'base.fleet.example', 2, NULL, NULL, 1, 1, 1, '\x3c70726573656e63652d73657373696f6e20786d6c6e733d2775726e3a786d70703a70726573656e63652d73657373696f6e3a30272069643d2731272073686f776e3d2774727565272f3e');
INSERT INTO public.occupant VALUES (682788879868154009, '\x273bafbe90189da5297fe61596be85a9', 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', 'base.fleet.example', 2, NULL, NULL, 1, 1, 1, '\x3c70726573656e63652d73657373696f6e20786d6c6e733d2775726e3a786d70703a70726573656e63652d73657373696f6e3a30272069643d2731272073686f776e3d2774727565272f3e');
INSERT INTO public.occupant VALUES (8681507695627706270, '\x273bafbe90189da5297fe61596be85a9', 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', 'base.fleet.example', 2, NULL, NULL, 1, 1, 1, '\x3c70726573656e63652d73657373696f6e20786d6c6e733d2775726e3a786d70703a70726573656e63652d73657373696f6e3a30272069643d2731272073686f776e3d2774727565272f3e');
INSERT INTO public.occupant VALUES (3676249536568002942, '\xc106e03268162386e4ab7a2a88b4af52', 'cal@camp.fleet.example/d6wr57s5m0000000000001', 'cal', 'camp.fleet.example', 2, 'ops@rooms.camp.fleet.example', NULL, 1, 2, 2, '\x3c70726573656e63652d73657373696f6e20786d6c6e733d2775726e3a786d70703a70726573656e63652d73657373696f6e3a30272069643d2732272073686f776e3d2774727565272f3e');
INSERT INTO public.occupant VALUES (7673389800228364646, '\x273bafbe90189da5297fe61596be85a9', 'bea@base.fleet.example/qnfs4y8rr0000000000001', 'bea', 'base.fleet.example', 3, NULL, NULL, 1, 1, 1, '\x3c70726573656e63652d73657373696f6e20786d6c6e733d2775726e3a786d70703a70726573656e63652d73657373696f6e3a30272069643d2731272073686f776e3d2774727565272f3e');
INSERT INTO public.pairing_key VALUES (5, '\xb1686484e61fe9cf4e8cd262bc461650eb03d23c9d20341e36cec47a33c5a75a');
INSERT INTO public.pairing_state VALUES (1, '\x0a7b0a3e0a104490864346e1da671062c665ec216d851220d8274dac2f10eb28a3f9cebfbd70b1dc9702b122c71dba99eff377de8420c7b218012206c8aea7aaae341218726f6f6d732e63616d702e666c6565742e6578616d706c65280138014204000000006db0fd166f7a10d8274dac2f10eb28a3f9cebfbd70b1dc');
INSERT INTO public.peer_status VALUES ('rooms.camp.fleet.example', 1799143163000, 1799143153000, '{"version":"0.5.0","problems":[{"reason":"WebClientMissing","severity":"Warning"}]}');
INSERT INTO public.peering VALUES (682788879868154009, 'upstream@rooms.camp.fleet.example', 1, 1, 3, '57f298480d6a4f042740d7920cd1ec1b', 'f4ss3mqcblfo2lnabr4ngyoim4fd7kteu555fezdl7', 3, 1799143163479, 0, 0, 0, 0, 0, 0);
INSERT INTO public.peering VALUES (8681507695627706270, 'downstream@rooms.camp.fleet.example', 0, 1, 0, 'fc08b93f6b6690ddfaf42be264d147cd', 'l7243tlvnv63cznjddd63xrhoe63v4ymr5xgwm5fzc', 3, 1799143163479, 0, 0, 0, 0, 0, 0);
INSERT INTO public.peering VALUES (3676249536568002942, 'ops@rooms.camp.fleet.example', 1, 1, 3, 'a4d3bb986c130dfa7ff0dfbba9d7060c', 'kra55dhu46eff4g4kz3bri5kaionvxadopjnrer7ts', 9, 1799143164616, 0, 0, 0, 0, 0, 0);
INSERT INTO public.pod VALUES ('6a5915785255d33edd127a2fb6cb950e', 'node-0', '127.0.0.1:43915', 6, true, NULL, 1);
INSERT INTO public.room VALUES (3676249536568002942, 2264, 'rooms.base.fleet.example', 'ops', '660952f3a9a912fc5a95d82ab21098c9', '\x104b3df4805adac3a6604cc194bbdebc336160711b5d93aa5a7be89a7e3b161a', 'manifest-afd8a58be0e3a33262eeadb7fa12acfd', 1, '\xb2657469746c65606b6465736372697074696f6e606c6d656d626572735f6f6e6c79f4696d6f64657261746564f4781c7061727469636970616e74735f6d61795f7365745f7375626a656374f469616e6f6e796d6974796c4e6f6e416e6f6e796d6f75736d6d61785f6f63637570616e7473f66870617373776f7264f667686973746f7279a26c6d61785f6d657373616765731832676d61785f616765f669726574656e74696f6ea3676d61785f616765f66c6d61785f6d65737361676573f6696d61785f62797465731a4000000070617263686976655f64697361626c6564f465756e736574ad6f617263686976655f656e61626c6564f56c6d61785f6d65737361676573f4696d61785f6279746573f46d726f6f6d5f6372656174696f6ef4687265636f72646564f56c6d656d626572735f6f6e6c79f56870617373776f7264f5696d6f64657261746564f56d6d61785f6f63637570616e7473f574686973746f72795f6d61785f6d65737361676573f56f686973746f72795f6d61785f616765f56c616666696c696174696f6e73f56a66656465726174696f6ef46c616666696c696174696f6e73a0781a616666696c696174696f6e735f617574686f7269746174697665f46a66656465726174696f6ea36675706c696e6bf669646f776e6c696e6b73806672656d6f7465a0666f776e657273a5646d616465f66668696464656ef4726d656d626572735f6d61795f696e76697465f470707269766174655f6d6573736167657366416e796f6e65686c616e677561676560687265736f757263656b64656661756c742f6f707367636c69656e7473a46667726f757073a068626f6f6b6d61726bf576626f6f6b6d61726b5f666f725f6576657279626f6479f568776562686f6f6b73a0', 0, 0, 0, '\x');
INSERT INTO public.room VALUES (7673389800228364646, 3316, 'rooms.base.fleet.example', 'own', 'd4fab6bc636f42cc97e88ab41a37c790', '\x89e7d29c7cdd251772b9b59ce87fb9cad6d62d96b0ca5140237267e5d9005c10', '', 0, '\xb0657469746c65606b6465736372697074696f6e606c6d656d626572735f6f6e6c79f4696d6f64657261746564f4781c7061727469636970616e74735f6d61795f7365745f7375626a656374f469616e6f6e796d6974796d53656d69416e6f6e796d6f75736d6d61785f6f63637570616e7473f66870617373776f7264f667686973746f7279a26c6d61785f6d657373616765731832676d61785f616765f669726574656e74696f6ea3676d61785f616765f66c6d61785f6d65737361676573f6696d61785f62797465731a4000000070617263686976655f64697361626c6564f465756e736574ad6f617263686976655f656e61626c6564f46c6d61785f6d65737361676573f4696d61785f6279746573f46d726f6f6d5f6372656174696f6ef4687265636f72646564f46c6d656d626572735f6f6e6c79f46870617373776f7264f4696d6f64657261746564f46d6d61785f6f63637570616e7473f474686973746f72795f6d61785f6d65737361676573f46f686973746f72795f6d61785f616765f46c616666696c696174696f6e73f46a66656465726174696f6ef46c616666696c696174696f6e73a0781a616666696c696174696f6e735f617574686f7269746174697665f46a66656465726174696f6ef6666f776e657273a5646d616465a66262797662656140626173652e666c6565742e6578616d706c656974656d706f72617279f5666c6f636b65641b000001a2e549f1d8696f6e5f64656d616e64f46b656d7074795f73696e6365f672696e6865726974735f726574656e74696f6ef56668696464656ef4726d656d626572735f6d61795f696e76697465f470707269766174655f6d6573736167657366416e796f6e65686c616e677561676560', 0, 0, 0, '\x');
INSERT INTO public.room VALUES (682788879868154009, 285, 'rooms.base.fleet.example', 'upstream', '12f381bcc241a133a040c24b71367733', '\xfdc955706404baf9fa705663fb3ad0f472a1db22c0db14e13c0b4c0e375375c3', '', 1, '\xb0657469746c65606b6465736372697074696f6e606c6d656d626572735f6f6e6c79f4696d6f64657261746564f4781c7061727469636970616e74735f6d61795f7365745f7375626a656374f469616e6f6e796d6974796d53656d69416e6f6e796d6f75736d6d61785f6f63637570616e7473f66870617373776f7264f667686973746f7279a26c6d61785f6d657373616765731832676d61785f616765f669726574656e74696f6ea3676d61785f616765f66c6d61785f6d65737361676573f6696d61785f62797465731a4000000070617263686976655f64697361626c6564f465756e736574ad6f617263686976655f656e61626c6564f56c6d61785f6d65737361676573f4696d61785f6279746573f46d726f6f6d5f6372656174696f6ef4687265636f72646564f56c6d656d626572735f6f6e6c79f56870617373776f7264f5696d6f64657261746564f56d6d61785f6f63637570616e7473f574686973746f72795f6d61785f6d65737361676573f56f686973746f72795f6d61785f616765f56c616666696c696174696f6e73f56a66656465726174696f6ef46c616666696c696174696f6e73a0781a616666696c696174696f6e735f617574686f7269746174697665f46a66656465726174696f6ef6666f776e657273a5646d616465a6626279f66974656d706f72617279f4666c6f636b6564f6696f6e5f64656d616e64f46b656d7074795f73696e6365f66872657461696e6564f56668696464656ef4726d656d626572735f6d61795f696e76697465f470707269766174655f6d6573736167657366416e796f6e65686c616e677561676560', 0, 0, 4, '\x');
INSERT INTO public.room VALUES (8681507695627706270, 2294, 'rooms.base.fleet.example', 'downstream', 'f0f5d281516b3f3dd84d02e25c1a6586', '\x13d7efad5ae88c272e8f74bf0c3796d0533a825f7908a078462782c1b265acd6', '', 1, '\xb0657469746c65606b6465736372697074696f6e606c6d656d626572735f6f6e6c79f4696d6f64657261746564f4781c7061727469636970616e74735f6d61795f7365745f7375626a656374f469616e6f6e796d6974796d53656d69416e6f6e796d6f75736d6d61785f6f63637570616e7473f66870617373776f7264f667686973746f7279a26c6d61785f6d657373616765731832676d61785f616765f669726574656e74696f6ea3676d61785f616765f66c6d61785f6d65737361676573f6696d61785f62797465731a4000000070617263686976655f64697361626c6564f465756e736574ad6f617263686976655f656e61626c6564f56c6d61785f6d65737361676573f4696d61785f6279746573f46d726f6f6d5f6372656174696f6ef4687265636f72646564f56c6d656d626572735f6f6e6c79f56870617373776f7264f5696d6f64657261746564f56d6d61785f6f63637570616e7473f574686973746f72795f6d61785f6d65737361676573f56f686973746f72795f6d61785f616765f56c616666696c696174696f6e73f56a66656465726174696f6ef46c616666696c696174696f6e73a0781a616666696c696174696f6e735f617574686f7269746174697665f46a66656465726174696f6ef6666f776e657273a5646d616465a6626279f66974656d706f72617279f4666c6f636b6564f6696f6e5f64656d616e64f46b656d7074795f73696e6365f66872657461696e6564f56668696464656ef4726d656d626572735f6d61795f696e76697465f470707269766174655f6d6573736167657366416e796f6e65686c616e677561676560', 0, 0, 4, '\x');
INSERT INTO public.room_record VALUES (3676249536568002942, 'awake', '\x');
INSERT INTO public.room_record VALUES (3676249536568002942, 'namespace', '\x64656661756c74');
INSERT INTO public.room_record VALUES (682788879868154009, 'files rooms.camp.fleet.example', '\xa3656166746572006969735f616374697665f56f69735f666f725f7265636f76657279f4');
INSERT INTO public.room_record VALUES (8681507695627706270, 'continuity downstream@rooms.base.fleet.example', '\xa3696a6f696e65645f61740064686f6c65f66a726566757365645f6174f6');
INSERT INTO public.room_record VALUES (8681507695627706270, 'files rooms.camp.fleet.example', '\xa3656166746572006969735f616374697665f56f69735f666f725f7265636f76657279f4');
INSERT INTO public.room_record VALUES (3676249536568002942, 'sent 3', '\x000001a2e549f22607f8ed519f0e0a3e0000000000000003d6874f38acb27e500000000000000004');
INSERT INTO public.room_record VALUES (682788879868154009, 'audit upstream@rooms.camp.fleet.example', '\xac6773657373696f6ec25057f298480d6a4f042740d7920cd1ec1b666973737565641a6b3cbef769636f6e6669726d6564a26269641a6b3cbef7677468726f75676804687265636569766564a26269641a6b3cbefb677468726f756768046870726576696f7573a26269641a6b3cbefa677468726f756768046573696e6365006c696e746163745f73696e63651b000001a2e549d8a36a6d7573745f636865636bf46c6d7573745f636f6d70617265f46c6861735f72656d6f76616c73f468657175616c5f61741b000001a2e54a052c687265667573616c73a3646b657973806572616e6765f6686f766572666c6f77f6');
INSERT INTO public.room_record VALUES (682788879868154009, 'holes upstream@rooms.base.fleet.example', '\xa26a7363616e6e65645f61741b000001a2e54a052c6664696765737400');
INSERT INTO public.room_record VALUES (3676249536568002942, 'files rooms.camp.fleet.example', '\xa3656166746572006969735f616374697665f56f69735f666f725f7265636f76657279f4');
INSERT INTO public.room_record VALUES (3676249536568002942, 'offer ops@rooms.camp.fleet.example', '\xac657374617465a36576616c7565827030306165633231363034353364653438006776657273696f6e1b000001a2e549d5e16c61636b6e6f776c65646765641b000001a2e549d5e16776657273696f6e70303061656332313630343533646534386c69735f636f6e6669726d6564f56c69735f77697468647261776ef46b69735f666f6c6c6f776564f56a6b656570735f636f7079f46f69735f6d656d626572735f6f6e6c79f46b6e6172726f7765645f61741b000001a2e549d5e1696465636973696f6e73a3656b6e6f776e1b000001a2e549d5e1676368616e676564a06a6f76657272696464656ef66b696e7669746174696f6e73806f6c6173745f696e7669746174696f6e0068696e76697465657380');
INSERT INTO public.room_record VALUES (3676249536568002942, 'audit ops@rooms.camp.fleet.example', '\xac6773657373696f6ec250a4d3bb986c130dfa7ff0dfbba9d7060c666973737565641a6b3cbef769636f6e6669726d6564a26269641a6b3cbef7677468726f75676808687265636569766564a26269641a6b3cbefb677468726f756768086870726576696f7573a26269641a6b3cbef7677468726f756768086573696e6365006c696e746163745f73696e63651b000001a2e549ed9a6a6d7573745f636865636bf46c6d7573745f636f6d70617265f46c6861735f72656d6f76616c73f468657175616c5f61741b000001a2e54a052c687265667573616c73a3646b657973806572616e6765f6686f766572666c6f77f6');
INSERT INTO public.room_record VALUES (3676249536568002942, 'holes ops@rooms.base.fleet.example', '\xa26a7363616e6e65645f61741b000001a2e54a052c6664696765737400');
INSERT INTO public.room_record VALUES (3676249536568002942, 'webhooks', '\xa166616c65727473a267776562686f6f6ba2646e69636b66616c657274736c746f6b656e5f736861323536982002187404183a18b018b2189d1869182e18241861189f18d51118ac18bc181f184f18f118df181c183b181c18eb1857189318ad18a4189d18a9184618746a637265617465645f61741b000001a2e549f20c');
INSERT INTO public.room_record VALUES (682788879868154009, 'lineage upstream@rooms.base.fleet.example', '\xbf6a61646d697373696f6e73a0676561726c696572a17818726f6f6d732e63616d702e666c6565742e6578616d706c6581a269706f736974696f6e73a26573746172740163656e64076574696d6573a26573746172741b000001a2e549d83a63656e641b000001a2e54a06576e636f756e74735f6d656d62657273f56468756273a0686465706172746564f66665706f63687381821a6b3cce84006d616e6e6f756e6365645f637574f66b61756469745f7374617274a2656166746572006474696d6500ff');
INSERT INTO public.room_record VALUES (3676249536568002942, 'lineage ops@rooms.base.fleet.example', '\xbf6a61646d697373696f6e73a17818726f6f6d732e63616d702e666c6565742e6578616d706c65a5646865616400676c6173745f61740067686973746f7279006573696e63651b000001a2e549d5e16c6a6f696e65645f6166746572006e636f756e74735f6d656d62657273f56468756273a0686465706172746564f66665706f63687381821a6b3cce84006d616e6e6f756e6365645f637574f66b61756469745f7374617274a2656166746572006474696d6500ff');
INSERT INTO public.room_record VALUES (8681507695627706270, 'lineage downstream@rooms.base.fleet.example', '\xbf6a61646d697373696f6e73a17818726f6f6d732e63616d702e666c6565742e6578616d706c65a5646865616400676c6173745f61740067686973746f7279006573696e63651b000001a2e549d8cb6c6a6f696e65645f6166746572006e636f756e74735f6d656d62657273f56468756273a0686465706172746564f66665706f63687381821a6b3cce84006d616e6e6f756e6365645f637574f66b61756469745f7374617274a2656166746572006474696d6500ff');
INSERT INTO public.room_record VALUES (8681507695627706270, 'gaps downstream@rooms.camp.fleet.example', '\xa86a646972656374696f6e7382a266726563656e74806770656e64696e67f6a266726563656e74806770656e64696e67f66964656c6574696f6e73a26b636865636b706f696e74738066756e6f776564a1010169656c73657768657265a266726563656e74806770656e64696e67f669756e726561636865648071756e747261636b65645f7468726f75676800666c6174657374f66e6c61746573745f6c617374696e67f66b61636b65645f73696e636500');
INSERT INTO public.room_record VALUES (3676249536568002942, 'removals rooms.camp.fleet.example', '\xa2696d6f64657261746564806972657472616374656481821ba625f3deac0522f21b000001a2e549f324');
INSERT INTO public.room_record VALUES (3676249536568002942, 'removed-ids', '\x99cca9cc326a0173');
INSERT INTO public.room_record VALUES (8681507695627706270, 'namespace', '\x64656661756c74');
INSERT INTO public.room_record VALUES (8681507695627706270, 'suspended', '\x0000000000000006');
INSERT INTO public.room_record VALUES (7673389800228364646, 'webhooks', '\xa1626369a267776562686f6f6ba2646e69636b6263696c746f6b656e5f7368613235369820184c18d3187918701884182a186e06186d184c187018c618cb1869187a186018f018ee18761880189f18e51867189118d718ef18a51826183806185b18666a637265617465645f61741b000001a2e549f261');
INSERT INTO public.room_record VALUES (7673389800228364646, 'sent 2', '\x000001a2e549f2775d52aafeeea7c7860000000000000002');
INSERT INTO public.room_record VALUES (682788879868154009, 'offer upstream@rooms.camp.fleet.example', '\xac657374617465a36576616c7565827031323937383963343339353561356263006776657273696f6e1b000001a2e54a06586c61636b6e6f776c65646765641b000001a2e54a06586776657273696f6e70313239373839633433393535613562636c69735f636f6e6669726d6564f56c69735f77697468647261776ef56b69735f666f6c6c6f776564f56a6b656570735f636f7079f46f69735f6d656d626572735f6f6e6c79f46b6e6172726f7765645f61741b000001a2e54a0658696465636973696f6e73a3656b6e6f776e1b000001a2e54a0658676368616e676564a06a6f76657272696464656ef66b696e7669746174696f6e73806f6c6173745f696e7669746174696f6e0068696e76697465657380');
INSERT INTO public.room_record VALUES (3676249536568002942, 'outage ops@rooms.camp.fleet.example', '\xa863766961f66b756e726561636861626c65f4676f70656e696e67f6646c617465f6686f7574676f696e67a365636f756e74016566697273741b000001a2e54a077f646c6173741b000001a2e54a077f6f636f756e7465645f7468726f7567680b68656e6465645f6174006c6e65656465645f73696e6365f6');
INSERT INTO public.room_record VALUES (8681507695627706270, 'audit downstream@rooms.camp.fleet.example', '\xac6773657373696f6ec250fc08b93f6b6690ddfaf42be264d147cd666973737565641a6b3cbef769636f6e6669726d6564a26269641a6b3cbef7677468726f75676804687265636569766564a26269641a6b3cbefb677468726f756768046870726576696f7573a26269641a6b3cbefa677468726f756768046573696e6365006c696e746163745f73696e63651b000001a2e549d9226a6d7573745f636865636bf46c6d7573745f636f6d70617265f46c6861735f72656d6f76616c73f468657175616c5f61741b000001a2e54a0530687265667573616c73a3646b657973806572616e6765f6686f766572666c6f77f6');
INSERT INTO public.room_record VALUES (8681507695627706270, 'holes downstream@rooms.base.fleet.example', '\xa26a7363616e6e65645f61741b000001a2e54a05306664696765737400');
INSERT INTO public.room_record VALUES (682788879868154009, 'namespace', '\x64656661756c74');
INSERT INTO public.room_record VALUES (682788879868154009, 'suspended', '\x0000000000000006');
INSERT INTO public.room_record VALUES (3676249536568002942, 'stored ops@rooms.camp.fleet.example', '\xa46773657373696f6e7820613464336262393836633133306466613766663064666262613964373036306365666c6f6f72006672616e676573818200096672656c617973f4');
INSERT INTO public.service VALUES (true, 'rooms.base.fleet.example', NULL);
INSERT INTO public.site_list VALUES ('rooms.camp.fleet.example', 'rooms.camp.fleet.example', 3272166053, '[{"coverage":"All","hops":1,"name":null,"users":"camp.fleet.example","version":1799143153},[["cal",""]]]');
INSERT INTO public.site_time VALUES (1, 1799143149659, 0);
INSERT INTO public.used_code VALUES ('1ec859d10dfd5e7409f1281bd8622037f84eae06c6b1a5a47d2757f07e458446');
INSERT INTO public.watermark VALUES (5701445991, 'rooms.base.fleet.example', 'base.fleet.example', 78);
ALTER TABLE ONLY public.account_credential
    ADD CONSTRAINT account_credential_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.account_credential
    ADD CONSTRAINT account_credential_token_hash_key UNIQUE (token_hash);
ALTER TABLE ONLY public.account_deletion
    ADD CONSTRAINT account_deletion_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.account_inbox
    ADD CONSTRAINT account_inbox_pkey PRIMARY KEY (account, topic);
ALTER TABLE ONLY public.account
    ADD CONSTRAINT account_issuer_subject_key UNIQUE (issuer, subject);
ALTER TABLE ONLY public.account_item
    ADD CONSTRAINT account_item_pkey PRIMARY KEY (account, collection, id);
ALTER TABLE ONLY public.account_link
    ADD CONSTRAINT account_link_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.account_link
    ADD CONSTRAINT account_link_token_hash_key UNIQUE (token_hash);
ALTER TABLE ONLY public.account_meta
    ADD CONSTRAINT account_meta_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.account_network
    ADD CONSTRAINT account_network_pkey PRIMARY KEY (account, network);
ALTER TABLE ONLY public.account
    ADD CONSTRAINT account_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.account_rejection
    ADD CONSTRAINT account_rejection_pkey PRIMARY KEY (account);
ALTER TABLE ONLY public.account_unlisted
    ADD CONSTRAINT account_unlisted_pkey PRIMARY KEY (account);
ALTER TABLE ONLY public.affiliation
    ADD CONSTRAINT affiliation_pkey PRIMARY KEY (room, jid);
ALTER TABLE ONLY public.backup
    ADD CONSTRAINT backup_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.batch
    ADD CONSTRAINT batch_pkey PRIMARY KEY (lane, batch);
ALTER TABLE ONLY public.defaults
    ADD CONSTRAINT defaults_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.dialback
    ADD CONSTRAINT dialback_pkey PRIMARY KEY (n);
ALTER TABLE ONLY public.file_chunk
    ADD CONSTRAINT file_chunk_pkey PRIMARY KEY (file, variant, start);
ALTER TABLE ONLY public.file_key
    ADD CONSTRAINT file_key_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.file
    ADD CONSTRAINT file_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.file_usage
    ADD CONSTRAINT file_usage_pkey PRIMARY KEY (owner);
ALTER TABLE ONLY public.file_variant
    ADD CONSTRAINT file_variant_pkey PRIMARY KEY (file, variant);
ALTER TABLE ONLY public.fmuc_key
    ADD CONSTRAINT fmuc_key_pkey PRIMARY KEY (room, key, digest);
ALTER TABLE ONLY public.guest_link
    ADD CONSTRAINT guest_link_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.guest_link
    ADD CONSTRAINT guest_link_token_hash_key UNIQUE (token_hash);
ALTER TABLE ONLY public.lane
    ADD CONSTRAINT lane_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.legacy_room
    ADD CONSTRAINT legacy_room_pkey PRIMARY KEY (room);
ALTER TABLE ONLY public.link
    ADD CONSTRAINT link_pkey PRIMARY KEY (local, remote);
ALTER TABLE ONLY public.link_usage
    ADD CONSTRAINT link_usage_pkey PRIMARY KEY (domain, day);
ALTER TABLE ONLY public.log
    ADD CONSTRAINT log_pkey PRIMARY KEY (room, seq);
ALTER TABLE ONLY public.meta
    ADD CONSTRAINT meta_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.object
    ADD CONSTRAINT object_pkey PRIMARY KEY (kind, namespace, name);
ALTER TABLE ONLY public.occupant
    ADD CONSTRAINT occupant_pkey PRIMARY KEY (room, key);
ALTER TABLE ONLY public.pairing_key
    ADD CONSTRAINT pairing_key_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pairing_state
    ADD CONSTRAINT pairing_state_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.peer_status
    ADD CONSTRAINT peer_status_pkey PRIMARY KEY (domain);
ALTER TABLE ONLY public.peering
    ADD CONSTRAINT peering_pkey PRIMARY KEY (room, peer);
ALTER TABLE ONLY public.pod
    ADD CONSTRAINT pod_pkey PRIMARY KEY (incarnation);
ALTER TABLE ONLY public.position_batch
    ADD CONSTRAINT position_batch_pkey PRIMARY KEY (slot);
ALTER TABLE ONLY public.recovery
    ADD CONSTRAINT recovery_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.room
    ADD CONSTRAINT room_domain_localpart_key UNIQUE (domain, localpart);
ALTER TABLE ONLY public.room
    ADD CONSTRAINT room_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.room_record
    ADD CONSTRAINT room_record_pkey PRIMARY KEY (room, key);
ALTER TABLE ONLY public.routed
    ADD CONSTRAINT routed_pkey PRIMARY KEY (room, source);
ALTER TABLE ONLY public.search_block
    ADD CONSTRAINT search_block_pkey PRIMARY KEY (room, block);
ALTER TABLE ONLY public.service_ban
    ADD CONSTRAINT service_ban_pkey PRIMARY KEY (jid);
ALTER TABLE ONLY public.service
    ADD CONSTRAINT service_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.shard
    ADD CONSTRAINT shard_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.site_list
    ADD CONSTRAINT site_list_pkey PRIMARY KEY (peer, site);
ALTER TABLE ONLY public.site_time
    ADD CONSTRAINT site_time_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.tombstone
    ADD CONSTRAINT tombstone_pkey PRIMARY KEY (jid);
ALTER TABLE ONLY public.undelivered
    ADD CONSTRAINT undelivered_pkey PRIMARY KEY (room, remote);
ALTER TABLE ONLY public.used_code
    ADD CONSTRAINT used_code_pkey PRIMARY KEY (code);
ALTER TABLE ONLY public.watermark
    ADD CONSTRAINT watermark_pkey PRIMARY KEY (lane, local, remote);
CREATE INDEX account_credential_account ON public.account_credential USING btree (account, id);
CREATE INDEX account_credential_expiry ON public.account_credential USING btree (expires_at);
CREATE UNIQUE INDEX account_credential_push ON public.account_credential USING btree (push_endpoint);
CREATE INDEX account_inbox_expiry ON public.account_inbox USING btree (expires_at);
CREATE INDEX account_kind ON public.account USING btree (kind, link);
CREATE INDEX account_link_account ON public.account_link USING btree (account);
CREATE INDEX account_network_expiry ON public.account_network USING btree (expires_at);
CREATE INDEX account_network_network ON public.account_network USING btree (network, expires_at);
CREATE INDEX account_refresh ON public.account USING btree (refresh_at);
CREATE INDEX account_version ON public.account USING btree (version);
CREATE INDEX affiliation_jid ON public.affiliation USING btree (jid) WHERE (NOT managed);
CREATE INDEX file_ended ON public.file USING btree (id) WHERE ended;
CREATE INDEX file_expiry ON public.file USING btree (expires_at) WHERE ((seq IS NULL) OR (state < 2));
CREATE INDEX file_incomplete ON public.file USING btree (room, seq, id) WHERE ((state = ANY (ARRAY[3, 4, 6])) AND (NOT ended));
CREATE INDEX file_message ON public.file USING btree (room, seq);
CREATE INDEX file_uploader ON public.file USING btree (owner, id) WHERE (source IS NULL);
CREATE INDEX fmuc_key_seq ON public.fmuc_key USING btree (room, seq);
CREATE INDEX lane_incarnation ON public.lane USING btree (incarnation);
CREATE INDEX log_id ON public.log USING btree (room, id) WHERE (id IS NOT NULL);
CREATE INDEX log_message ON public.log USING btree (room, seq) WHERE (kind <= 2);
CREATE INDEX object_room ON public.object USING btree ((((body)::json #>> '{Room,jid}'::text[])));
CREATE INDEX occupant_domain ON public.occupant USING btree (domain, room);
CREATE INDEX pod_name ON public.pod USING btree (name);
CREATE INDEX position_batch_id ON public.position_batch USING btree (id);
CREATE INDEX room_record_bookmark ON public.room_record USING btree (room) WHERE (key = 'bookmark'::text);
CREATE INDEX routed_source ON public.routed USING btree (source, room);
CREATE INDEX search_block_outdated ON public.search_block USING btree (room, block) WHERE outdated;
CREATE INDEX search_block_stale ON public.search_block USING btree (room, block) WHERE stale;
CREATE INDEX search_block_unindexed ON public.search_block USING btree (room, block) WHERE (postings IS NULL);
CREATE INDEX search_term ON public.search_block USING gin (terms) WITH (fastupdate=off);
CREATE INDEX shard_incarnation ON public.shard USING btree (incarnation);
CREATE INDEX tombstone_shard ON public.tombstone USING btree (shard);
CREATE TRIGGER file_charged AFTER INSERT ON public.file_variant FOR EACH ROW EXECUTE FUNCTION public.file_charge();
CREATE TRIGGER file_message_deleted AFTER DELETE ON public.log REFERENCING OLD TABLE AS old_rows FOR EACH STATEMENT EXECUTE FUNCTION public.file_end();
CREATE TRIGGER file_message_updated AFTER UPDATE ON public.log REFERENCING OLD TABLE AS old_rows FOR EACH STATEMENT EXECUTE FUNCTION public.file_end();
CREATE TRIGGER file_released AFTER DELETE ON public.file_variant FOR EACH ROW EXECUTE FUNCTION public.file_release();
CREATE TRIGGER log_deleted AFTER DELETE ON public.log REFERENCING OLD TABLE AS old_rows FOR EACH STATEMENT EXECUTE FUNCTION public.search_invalidate();
CREATE TRIGGER log_updated AFTER UPDATE ON public.log REFERENCING OLD TABLE AS old_rows FOR EACH STATEMENT EXECUTE FUNCTION public.search_invalidate();
ALTER TABLE ONLY public.watermark
    ADD CONSTRAINT watermark_lane_fkey FOREIGN KEY (lane) REFERENCES public.lane(id);
INSERT INTO public.shard SELECT unnest('{0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31,32,33,34,35,36,37,38,39,40,41,42,43,44,45,46,47,48,49,50,51,52,53,54,55,56,57,58,59,60,61,62,63,64,65,66,67,68,69,70,71,72,73,74,75,76,77,78,79,80,81,82,83,84,85,86,87,88,89,90,91,92,93,94,95,96,97,98,99,100,101,102,103,104,105,106,107,108,109,110,111,112,113,114,115,116,117,118,119,120,121,122,123,124,125,126,127,128,129,130,131,132,133,134,135,136,137,138,139,140,141,142,143,144,145,146,147,148,149,150,151,152,153,154,155,156,157,158,159,160,161,162,163,164,165,166,167,168,169,170,171,172,173,174,175,176,177,178,179,180,181,182,183,184,185,186,187,188,189,190,191,192,193,194,195,196,197,198,199,200,201,202,203,204,205,206,207,208,209,210,211,212,213,214,215,216,217,218,219,220,221,222,223,224,225,226,227,228,229,230,231,232,233,234,235,236,237,238,239,240,241,242,243,244,245,246,247,248,249,250,251,252,253,254,255,256,257,258,259,260,261,262,263,264,265,266,267,268,269,270,271,272,273,274,275,276,277,278,279,280,281,282,283,284,285,286,287,288,289,290,291,292,293,294,295,296,297,298,299,300,301,302,303,304,305,306,307,308,309,310,311,312,313,314,315,316,317,318,319,320,321,322,323,324,325,326,327,328,329,330,331,332,333,334,335,336,337,338,339,340,341,342,343,344,345,346,347,348,349,350,351,352,353,354,355,356,357,358,359,360,361,362,363,364,365,366,367,368,369,370,371,372,373,374,375,376,377,378,379,380,381,382,383,384,385,386,387,388,389,390,391,392,393,394,395,396,397,398,399,400,401,402,403,404,405,406,407,408,409,410,411,412,413,414,415,416,417,418,419,420,421,422,423,424,425,426,427,428,429,430,431,432,433,434,435,436,437,438,439,440,441,442,443,444,445,446,447,448,449,450,451,452,453,454,455,456,457,458,459,460,461,462,463,464,465,466,467,468,469,470,471,472,473,474,475,476,477,478,479,480,481,482,483,484,485,486,487,488,489,490,491,492,493,494,495,496,497,498,499,500,501,502,503,504,505,506,507,508,509,510,511,512,513,514,515,516,517,518,519,520,521,522,523,524,525,526,527,528,529,530,531,532,533,534,535,536,537,538,539,540,541,542,543,544,545,546,547,548,549,550,551,552,553,554,555,556,557,558,559,560,561,562,563,564,565,566,567,568,569,570,571,572,573,574,575,576,577,578,579,580,581,582,583,584,585,586,587,588,589,590,591,592,593,594,595,596,597,598,599,600,601,602,603,604,605,606,607,608,609,610,611,612,613,614,615,616,617,618,619,620,621,622,623,624,625,626,627,628,629,630,631,632,633,634,635,636,637,638,639,640,641,642,643,644,645,646,647,648,649,650,651,652,653,654,655,656,657,658,659,660,661,662,663,664,665,666,667,668,669,670,671,672,673,674,675,676,677,678,679,680,681,682,683,684,685,686,687,688,689,690,691,692,693,694,695,696,697,698,699,700,701,702,703,704,705,706,707,708,709,710,711,712,713,714,715,716,717,718,719,720,721,722,723,724,725,726,727,728,729,730,731,732,733,734,735,736,737,738,739,740,741,742,743,744,745,746,747,748,749,750,751,752,753,754,755,756,757,758,759,760,761,762,763,764,765,766,767,768,769,770,771,772,773,774,775,776,777,778,779,780,781,782,783,784,785,786,787,788,789,790,791,792,793,794,795,796,797,798,799,800,801,802,803,804,805,806,807,808,809,810,811,812,813,814,815,816,817,818,819,820,821,822,823,824,825,826,827,828,829,830,831,832,833,834,835,836,837,838,839,840,841,842,843,844,845,846,847,848,849,850,851,852,853,854,855,856,857,858,859,860,861,862,863,864,865,866,867,868,869,870,871,872,873,874,875,876,877,878,879,880,881,882,883,884,885,886,887,888,889,890,891,892,893,894,895,896,897,898,899,900,901,902,903,904,905,906,907,908,909,910,911,912,913,914,915,916,917,918,919,920,921,922,923,924,925,926,927,928,929,930,931,932,933,934,935,936,937,938,939,940,941,942,943,944,945,946,947,948,949,950,951,952,953,954,955,956,957,958,959,960,961,962,963,964,965,966,967,968,969,970,971,972,973,974,975,976,977,978,979,980,981,982,983,984,985,986,987,988,989,990,991,992,993,994,995,996,997,998,999,1000,1001,1002,1003,1004,1005,1006,1007,1008,1009,1010,1011,1012,1013,1014,1015,1016,1017,1018,1019,1020,1021,1022,1023,1024,1025,1026,1027,1028,1029,1030,1031,1032,1033,1034,1035,1036,1037,1038,1039,1040,1041,1042,1043,1044,1045,1046,1047,1048,1049,1050,1051,1052,1053,1054,1055,1056,1057,1058,1059,1060,1061,1062,1063,1064,1065,1066,1067,1068,1069,1070,1071,1072,1073,1074,1075,1076,1077,1078,1079,1080,1081,1082,1083,1084,1085,1086,1087,1088,1089,1090,1091,1092,1093,1094,1095,1096,1097,1098,1099,1100,1101,1102,1103,1104,1105,1106,1107,1108,1109,1110,1111,1112,1113,1114,1115,1116,1117,1118,1119,1120,1121,1122,1123,1124,1125,1126,1127,1128,1129,1130,1131,1132,1133,1134,1135,1136,1137,1138,1139,1140,1141,1142,1143,1144,1145,1146,1147,1148,1149,1150,1151,1152,1153,1154,1155,1156,1157,1158,1159,1160,1161,1162,1163,1164,1165,1166,1167,1168,1169,1170,1171,1172,1173,1174,1175,1176,1177,1178,1179,1180,1181,1182,1183,1184,1185,1186,1187,1188,1189,1190,1191,1192,1193,1194,1195,1196,1197,1198,1199,1200,1201,1202,1203,1204,1205,1206,1207,1208,1209,1210,1211,1212,1213,1214,1215,1216,1217,1218,1219,1220,1221,1222,1223,1224,1225,1226,1227,1228,1229,1230,1231,1232,1233,1234,1235,1236,1237,1238,1239,1240,1241,1242,1243,1244,1245,1246,1247,1248,1249,1250,1251,1252,1253,1254,1255,1256,1257,1258,1259,1260,1261,1262,1263,1264,1265,1266,1267,1268,1269,1270,1271,1272,1273,1274,1275,1276,1277,1278,1279,1280,1281,1282,1283,1284,1285,1286,1287,1288,1289,1290,1291,1292,1293,1294,1295,1296,1297,1298,1299,1300,1301,1302,1303,1304,1305,1306,1307,1308,1309,1310,1311,1312,1313,1314,1315,1316,1317,1318,1319,1320,1321,1322,1323,1324,1325,1326,1327,1328,1329,1330,1331,1332,1333,1334,1335,1336,1337,1338,1339,1340,1341,1342,1343,1344,1345,1346,1347,1348,1349,1350,1351,1352,1353,1354,1355,1356,1357,1358,1359,1360,1361,1362,1363,1364,1365,1366,1367,1368,1369,1370,1371,1372,1373,1374,1375,1376,1377,1378,1379,1380,1381,1382,1383,1384,1385,1386,1387,1388,1389,1390,1391,1392,1393,1394,1395,1396,1397,1398,1399,1400,1401,1402,1403,1404,1405,1406,1407,1408,1409,1410,1411,1412,1413,1414,1415,1416,1417,1418,1419,1420,1421,1422,1423,1424,1425,1426,1427,1428,1429,1430,1431,1432,1433,1434,1435,1436,1437,1438,1439,1440,1441,1442,1443,1444,1445,1446,1447,1448,1449,1450,1451,1452,1453,1454,1455,1456,1457,1458,1459,1460,1461,1462,1463,1464,1465,1466,1467,1468,1469,1470,1471,1472,1473,1474,1475,1476,1477,1478,1479,1480,1481,1482,1483,1484,1485,1486,1487,1488,1489,1490,1491,1492,1493,1494,1495,1496,1497,1498,1499,1500,1501,1502,1503,1504,1505,1506,1507,1508,1509,1510,1511,1512,1513,1514,1515,1516,1517,1518,1519,1520,1521,1522,1523,1524,1525,1526,1527,1528,1529,1530,1531,1532,1533,1534,1535,1536,1537,1538,1539,1540,1541,1542,1543,1544,1545,1546,1547,1548,1549,1550,1551,1552,1553,1554,1555,1556,1557,1558,1559,1560,1561,1562,1563,1564,1565,1566,1567,1568,1569,1570,1571,1572,1573,1574,1575,1576,1577,1578,1579,1580,1581,1582,1583,1584,1585,1586,1587,1588,1589,1590,1591,1592,1593,1594,1595,1596,1597,1598,1599,1600,1601,1602,1603,1604,1605,1606,1607,1608,1609,1610,1611,1612,1613,1614,1615,1616,1617,1618,1619,1620,1621,1622,1623,1624,1625,1626,1627,1628,1629,1630,1631,1632,1633,1634,1635,1636,1637,1638,1639,1640,1641,1642,1643,1644,1645,1646,1647,1648,1649,1650,1651,1652,1653,1654,1655,1656,1657,1658,1659,1660,1661,1662,1663,1664,1665,1666,1667,1668,1669,1670,1671,1672,1673,1674,1675,1676,1677,1678,1679,1680,1681,1682,1683,1684,1685,1686,1687,1688,1689,1690,1691,1692,1693,1694,1695,1696,1697,1698,1699,1700,1701,1702,1703,1704,1705,1706,1707,1708,1709,1710,1711,1712,1713,1714,1715,1716,1717,1718,1719,1720,1721,1722,1723,1724,1725,1726,1727,1728,1729,1730,1731,1732,1733,1734,1735,1736,1737,1738,1739,1740,1741,1742,1743,1744,1745,1746,1747,1748,1749,1750,1751,1752,1753,1754,1755,1756,1757,1758,1759,1760,1761,1762,1763,1764,1765,1766,1767,1768,1769,1770,1771,1772,1773,1774,1775,1776,1777,1778,1779,1780,1781,1782,1783,1784,1785,1786,1787,1788,1789,1790,1791,1792,1793,1794,1795,1796,1797,1798,1799,1800,1801,1802,1803,1804,1805,1806,1807,1808,1809,1810,1811,1812,1813,1814,1815,1816,1817,1818,1819,1820,1821,1822,1823,1824,1825,1826,1827,1828,1829,1830,1831,1832,1833,1834,1835,1836,1837,1838,1839,1840,1841,1842,1843,1844,1845,1846,1847,1848,1849,1850,1851,1852,1853,1854,1855,1856,1857,1858,1859,1860,1861,1862,1863,1864,1865,1866,1867,1868,1869,1870,1871,1872,1873,1874,1875,1876,1877,1878,1879,1880,1881,1882,1883,1884,1885,1886,1887,1888,1889,1890,1891,1892,1893,1894,1895,1896,1897,1898,1899,1900,1901,1902,1903,1904,1905,1906,1907,1908,1909,1910,1911,1912,1913,1914,1915,1916,1917,1918,1919,1920,1921,1922,1923,1924,1925,1926,1927,1928,1929,1930,1931,1932,1933,1934,1935,1936,1937,1938,1939,1940,1941,1942,1943,1944,1945,1946,1947,1948,1949,1950,1951,1952,1953,1954,1955,1956,1957,1958,1959,1960,1961,1962,1963,1964,1965,1966,1967,1968,1969,1970,1971,1972,1973,1974,1975,1976,1977,1978,1979,1980,1981,1982,1983,1984,1985,1986,1987,1988,1989,1990,1991,1992,1993,1994,1995,1996,1997,1998,1999,2000,2001,2002,2003,2004,2005,2006,2007,2008,2009,2010,2011,2012,2013,2014,2015,2016,2017,2018,2019,2020,2021,2022,2023,2024,2025,2026,2027,2028,2029,2030,2031,2032,2033,2034,2035,2036,2037,2038,2039,2040,2041,2042,2043,2044,2045,2046,2047,2048,2049,2050,2051,2052,2053,2054,2055,2056,2057,2058,2059,2060,2061,2062,2063,2064,2065,2066,2067,2068,2069,2070,2071,2072,2073,2074,2075,2076,2077,2078,2079,2080,2081,2082,2083,2084,2085,2086,2087,2088,2089,2090,2091,2092,2093,2094,2095,2096,2097,2098,2099,2100,2101,2102,2103,2104,2105,2106,2107,2108,2109,2110,2111,2112,2113,2114,2115,2116,2117,2118,2119,2120,2121,2122,2123,2124,2125,2126,2127,2128,2129,2130,2131,2132,2133,2134,2135,2136,2137,2138,2139,2140,2141,2142,2143,2144,2145,2146,2147,2148,2149,2150,2151,2152,2153,2154,2155,2156,2157,2158,2159,2160,2161,2162,2163,2164,2165,2166,2167,2168,2169,2170,2171,2172,2173,2174,2175,2176,2177,2178,2179,2180,2181,2182,2183,2184,2185,2186,2187,2188,2189,2190,2191,2192,2193,2194,2195,2196,2197,2198,2199,2200,2201,2202,2203,2204,2205,2206,2207,2208,2209,2210,2211,2212,2213,2214,2215,2216,2217,2218,2219,2220,2221,2222,2223,2224,2225,2226,2227,2228,2229,2230,2231,2232,2233,2234,2235,2236,2237,2238,2239,2240,2241,2242,2243,2244,2245,2246,2247,2248,2249,2250,2251,2252,2253,2254,2255,2256,2257,2258,2259,2260,2261,2262,2263,2264,2265,2266,2267,2268,2269,2270,2271,2272,2273,2274,2275,2276,2277,2278,2279,2280,2281,2282,2283,2284,2285,2286,2287,2288,2289,2290,2291,2292,2293,2294,2295,2296,2297,2298,2299,2300,2301,2302,2303,2304,2305,2306,2307,2308,2309,2310,2311,2312,2313,2314,2315,2316,2317,2318,2319,2320,2321,2322,2323,2324,2325,2326,2327,2328,2329,2330,2331,2332,2333,2334,2335,2336,2337,2338,2339,2340,2341,2342,2343,2344,2345,2346,2347,2348,2349,2350,2351,2352,2353,2354,2355,2356,2357,2358,2359,2360,2361,2362,2363,2364,2365,2366,2367,2368,2369,2370,2371,2372,2373,2374,2375,2376,2377,2378,2379,2380,2381,2382,2383,2384,2385,2386,2387,2388,2389,2390,2391,2392,2393,2394,2395,2396,2397,2398,2399,2400,2401,2402,2403,2404,2405,2406,2407,2408,2409,2410,2411,2412,2413,2414,2415,2416,2417,2418,2419,2420,2421,2422,2423,2424,2425,2426,2427,2428,2429,2430,2431,2432,2433,2434,2435,2436,2437,2438,2439,2440,2441,2442,2443,2444,2445,2446,2447,2448,2449,2450,2451,2452,2453,2454,2455,2456,2457,2458,2459,2460,2461,2462,2463,2464,2465,2466,2467,2468,2469,2470,2471,2472,2473,2474,2475,2476,2477,2478,2479,2480,2481,2482,2483,2484,2485,2486,2487,2488,2489,2490,2491,2492,2493,2494,2495,2496,2497,2498,2499,2500,2501,2502,2503,2504,2505,2506,2507,2508,2509,2510,2511,2512,2513,2514,2515,2516,2517,2518,2519,2520,2521,2522,2523,2524,2525,2526,2527,2528,2529,2530,2531,2532,2533,2534,2535,2536,2537,2538,2539,2540,2541,2542,2543,2544,2545,2546,2547,2548,2549,2550,2551,2552,2553,2554,2555,2556,2557,2558,2559,2560,2561,2562,2563,2564,2565,2566,2567,2568,2569,2570,2571,2572,2573,2574,2575,2576,2577,2578,2579,2580,2581,2582,2583,2584,2585,2586,2587,2588,2589,2590,2591,2592,2593,2594,2595,2596,2597,2598,2599,2600,2601,2602,2603,2604,2605,2606,2607,2608,2609,2610,2611,2612,2613,2614,2615,2616,2617,2618,2619,2620,2621,2622,2623,2624,2625,2626,2627,2628,2629,2630,2631,2632,2633,2634,2635,2636,2637,2638,2639,2640,2641,2642,2643,2644,2645,2646,2647,2648,2649,2650,2651,2652,2653,2654,2655,2656,2657,2658,2659,2660,2661,2662,2663,2664,2665,2666,2667,2668,2669,2670,2671,2672,2673,2674,2675,2676,2677,2678,2679,2680,2681,2682,2683,2684,2685,2686,2687,2688,2689,2690,2691,2692,2693,2694,2695,2696,2697,2698,2699,2700,2701,2702,2703,2704,2705,2706,2707,2708,2709,2710,2711,2712,2713,2714,2715,2716,2717,2718,2719,2720,2721,2722,2723,2724,2725,2726,2727,2728,2729,2730,2731,2732,2733,2734,2735,2736,2737,2738,2739,2740,2741,2742,2743,2744,2745,2746,2747,2748,2749,2750,2751,2752,2753,2754,2755,2756,2757,2758,2759,2760,2761,2762,2763,2764,2765,2766,2767,2768,2769,2770,2771,2772,2773,2774,2775,2776,2777,2778,2779,2780,2781,2782,2783,2784,2785,2786,2787,2788,2789,2790,2791,2792,2793,2794,2795,2796,2797,2798,2799,2800,2801,2802,2803,2804,2805,2806,2807,2808,2809,2810,2811,2812,2813,2814,2815,2816,2817,2818,2819,2820,2821,2822,2823,2824,2825,2826,2827,2828,2829,2830,2831,2832,2833,2834,2835,2836,2837,2838,2839,2840,2841,2842,2843,2844,2845,2846,2847,2848,2849,2850,2851,2852,2853,2854,2855,2856,2857,2858,2859,2860,2861,2862,2863,2864,2865,2866,2867,2868,2869,2870,2871,2872,2873,2874,2875,2876,2877,2878,2879,2880,2881,2882,2883,2884,2885,2886,2887,2888,2889,2890,2891,2892,2893,2894,2895,2896,2897,2898,2899,2900,2901,2902,2903,2904,2905,2906,2907,2908,2909,2910,2911,2912,2913,2914,2915,2916,2917,2918,2919,2920,2921,2922,2923,2924,2925,2926,2927,2928,2929,2930,2931,2932,2933,2934,2935,2936,2937,2938,2939,2940,2941,2942,2943,2944,2945,2946,2947,2948,2949,2950,2951,2952,2953,2954,2955,2956,2957,2958,2959,2960,2961,2962,2963,2964,2965,2966,2967,2968,2969,2970,2971,2972,2973,2974,2975,2976,2977,2978,2979,2980,2981,2982,2983,2984,2985,2986,2987,2988,2989,2990,2991,2992,2993,2994,2995,2996,2997,2998,2999,3000,3001,3002,3003,3004,3005,3006,3007,3008,3009,3010,3011,3012,3013,3014,3015,3016,3017,3018,3019,3020,3021,3022,3023,3024,3025,3026,3027,3028,3029,3030,3031,3032,3033,3034,3035,3036,3037,3038,3039,3040,3041,3042,3043,3044,3045,3046,3047,3048,3049,3050,3051,3052,3053,3054,3055,3056,3057,3058,3059,3060,3061,3062,3063,3064,3065,3066,3067,3068,3069,3070,3071,3072,3073,3074,3075,3076,3077,3078,3079,3080,3081,3082,3083,3084,3085,3086,3087,3088,3089,3090,3091,3092,3093,3094,3095,3096,3097,3098,3099,3100,3101,3102,3103,3104,3105,3106,3107,3108,3109,3110,3111,3112,3113,3114,3115,3116,3117,3118,3119,3120,3121,3122,3123,3124,3125,3126,3127,3128,3129,3130,3131,3132,3133,3134,3135,3136,3137,3138,3139,3140,3141,3142,3143,3144,3145,3146,3147,3148,3149,3150,3151,3152,3153,3154,3155,3156,3157,3158,3159,3160,3161,3162,3163,3164,3165,3166,3167,3168,3169,3170,3171,3172,3173,3174,3175,3176,3177,3178,3179,3180,3181,3182,3183,3184,3185,3186,3187,3188,3189,3190,3191,3192,3193,3194,3195,3196,3197,3198,3199,3200,3201,3202,3203,3204,3205,3206,3207,3208,3209,3210,3211,3212,3213,3214,3215,3216,3217,3218,3219,3220,3221,3222,3223,3224,3225,3226,3227,3228,3229,3230,3231,3232,3233,3234,3235,3236,3237,3238,3239,3240,3241,3242,3243,3244,3245,3246,3247,3248,3249,3250,3251,3252,3253,3254,3255,3256,3257,3258,3259,3260,3261,3262,3263,3264,3265,3266,3267,3268,3269,3270,3271,3272,3273,3274,3275,3276,3277,3278,3279,3280,3281,3282,3283,3284,3285,3286,3287,3288,3289,3290,3291,3292,3293,3294,3295,3296,3297,3298,3299,3300,3301,3302,3303,3304,3305,3306,3307,3308,3309,3310,3311,3312,3313,3314,3315,3316,3317,3318,3319,3320,3321,3322,3323,3324,3325,3326,3327,3328,3329,3330,3331,3332,3333,3334,3335,3336,3337,3338,3339,3340,3341,3342,3343,3344,3345,3346,3347,3348,3349,3350,3351,3352,3353,3354,3355,3356,3357,3358,3359,3360,3361,3362,3363,3364,3365,3366,3367,3368,3369,3370,3371,3372,3373,3374,3375,3376,3377,3378,3379,3380,3381,3382,3383,3384,3385,3386,3387,3388,3389,3390,3391,3392,3393,3394,3395,3396,3397,3398,3399,3400,3401,3402,3403,3404,3405,3406,3407,3408,3409,3410,3411,3412,3413,3414,3415,3416,3417,3418,3419,3420,3421,3422,3423,3424,3425,3426,3427,3428,3429,3430,3431,3432,3433,3434,3435,3436,3437,3438,3439,3440,3441,3442,3443,3444,3445,3446,3447,3448,3449,3450,3451,3452,3453,3454,3455,3456,3457,3458,3459,3460,3461,3462,3463,3464,3465,3466,3467,3468,3469,3470,3471,3472,3473,3474,3475,3476,3477,3478,3479,3480,3481,3482,3483,3484,3485,3486,3487,3488,3489,3490,3491,3492,3493,3494,3495,3496,3497,3498,3499,3500,3501,3502,3503,3504,3505,3506,3507,3508,3509,3510,3511,3512,3513,3514,3515,3516,3517,3518,3519,3520,3521,3522,3523,3524,3525,3526,3527,3528,3529,3530,3531,3532,3533,3534,3535,3536,3537,3538,3539,3540,3541,3542,3543,3544,3545,3546,3547,3548,3549,3550,3551,3552,3553,3554,3555,3556,3557,3558,3559,3560,3561,3562,3563,3564,3565,3566,3567,3568,3569,3570,3571,3572,3573,3574,3575,3576,3577,3578,3579,3580,3581,3582,3583,3584,3585,3586,3587,3588,3589,3590,3591,3592,3593,3594,3595,3596,3597,3598,3599,3600,3601,3602,3603,3604,3605,3606,3607,3608,3609,3610,3611,3612,3613,3614,3615,3616,3617,3618,3619,3620,3621,3622,3623,3624,3625,3626,3627,3628,3629,3630,3631,3632,3633,3634,3635,3636,3637,3638,3639,3640,3641,3642,3643,3644,3645,3646,3647,3648,3649,3650,3651,3652,3653,3654,3655,3656,3657,3658,3659,3660,3661,3662,3663,3664,3665,3666,3667,3668,3669,3670,3671,3672,3673,3674,3675,3676,3677,3678,3679,3680,3681,3682,3683,3684,3685,3686,3687,3688,3689,3690,3691,3692,3693,3694,3695,3696,3697,3698,3699,3700,3701,3702,3703,3704,3705,3706,3707,3708,3709,3710,3711,3712,3713,3714,3715,3716,3717,3718,3719,3720,3721,3722,3723,3724,3725,3726,3727,3728,3729,3730,3731,3732,3733,3734,3735,3736,3737,3738,3739,3740,3741,3742,3743,3744,3745,3746,3747,3748,3749,3750,3751,3752,3753,3754,3755,3756,3757,3758,3759,3760,3761,3762,3763,3764,3765,3766,3767,3768,3769,3770,3771,3772,3773,3774,3775,3776,3777,3778,3779,3780,3781,3782,3783,3784,3785,3786,3787,3788,3789,3790,3791,3792,3793,3794,3795,3796,3797,3798,3799,3800,3801,3802,3803,3804,3805,3806,3807,3808,3809,3810,3811,3812,3813,3814,3815,3816,3817,3818,3819,3820,3821,3822,3823,3824,3825,3826,3827,3828,3829,3830,3831,3832,3833,3834,3835,3836,3837,3838,3839,3840,3841,3842,3843,3844,3845,3846,3847,3848,3849,3850,3851,3852,3853,3854,3855,3856,3857,3858,3859,3860,3861,3862,3863,3864,3865,3866,3867,3868,3869,3870,3871,3872,3873,3874,3875,3876,3877,3878,3879,3880,3881,3882,3883,3884,3885,3886,3887,3888,3889,3890,3891,3892,3893,3894,3895,3896,3897,3898,3899,3900,3901,3902,3903,3904,3905,3906,3907,3908,3909,3910,3911,3912,3913,3914,3915,3916,3917,3918,3919,3920,3921,3922,3923,3924,3925,3926,3927,3928,3929,3930,3931,3932,3933,3934,3935,3936,3937,3938,3939,3940,3941,3942,3943,3944,3945,3946,3947,3948,3949,3950,3951,3952,3953,3954,3955,3956,3957,3958,3959,3960,3961,3962,3963,3964,3965,3966,3967,3968,3969,3970,3971,3972,3973,3974,3975,3976,3977,3978,3979,3980,3981,3982,3983,3984,3985,3986,3987,3988,3989,3990,3991,3992,3993,3994,3995,3996,3997,3998,3999,4000,4001,4002,4003,4004,4005,4006,4007,4008,4009,4010,4011,4012,4013,4014,4015,4016,4017,4018,4019,4020,4021,4022,4023,4024,4025,4026,4027,4028,4029,4030,4031,4032,4033,4034,4035,4036,4037,4038,4039,4040,4041,4042,4043,4044,4045,4046,4047,4048,4049,4050,4051,4052,4053,4054,4055,4056,4057,4058,4059,4060,4061,4062,4063,4064,4065,4066,4067,4068,4069,4070,4071,4072,4073,4074,4075,4076,4077,4078,4079,4080,4081,4082,4083,4084,4085,4086,4087,4088,4089,4090,4091,4092,4093,4094,4095}'::int8[]), NULL, 1799147140;
