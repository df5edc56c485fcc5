-- The messages of each room are numbered from 1, without gaps.
CREATE TABLE messages (
    room   text,
    number bigint,
    text   text NOT NULL,
    PRIMARY KEY (room, number)
);
