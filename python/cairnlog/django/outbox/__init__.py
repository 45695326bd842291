"""The app whose migration creates the tables for the option `database`."""
