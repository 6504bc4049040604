# follows: docs/machines/install.md, Start a group with Compose
# follows: docs/machines/install.md, Run single containers

# The test real::compose runs the commands of the Compose file.
run 'docker compose up'
run 'docker run'
