domain: hq.example.org
